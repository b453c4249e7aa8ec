/**
 * A subscription takes effect after some time, and ZeroMQ does not say when. A subscriber that wants to know also
 * subscribes to `servers/welcome/<unique text>`, and the proxy answers by publishing on exactly this topic, once the
 * servers know the earlier subscriptions. No user or channel can have a name that begins with `servers`
 * (protocol/names.ts), and the unique part keeps other subscribers from being disturbed.
 *
 * ZeroMQ's own welcome message is unsuitable. It has one frame, while all other messages have two. It is sent to
 * everyone whose prefix matches (`servers`, or everything). And it is sent when a connection opens, before its
 * subscriptions are read.
 */
export const WELCOME_TOPIC = 'servers/welcome'

/** To such a subscription the proxy answers at once, with `cluster`. */
export const WHICH_CLUSTER_PREFIX = `${WELCOME_TOPIC}/cluster/`
