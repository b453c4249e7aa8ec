/**
 * The built-in services that servers of the oldest level had. Servers compare the list of their writes, and a plug-in
 * that is as old may have the name of any later service. So these lists never change.
 */

/** A plug-in with one of these names switches the job queues off. */
export const FIRST_QUEUE_SERVICES: readonly string[] = [
  ...['queue.set', 'queue.take', 'queue.finish', 'queue.extend', 'queue.retry', 'queue.drop', 'queue.delete'],
  ...['enqueue', '(load jobs)', 'upload:check'],
  ...['queues', 'queue.job', 'queue.jobs', 'queue:results', 'queue:search', 'queue:dead'],
]

/** A plug-in with one of these names switches erasures and retention policies off. */
export const FIRST_STORAGE_SERVICES: readonly string[] = ['erasure', 'account.erase', '(keep)', '(erase)', '(cut)']

/** The list `writes` names those of these services that write. */
export const FIRST_SERVICES: readonly string[] = [
  ...FIRST_QUEUE_SERVICES,
  ...FIRST_STORAGE_SERVICES,
  ...['login', '(store hash)', 'channel', 'publish', 'message', 'serve', 'play', 'profile.set'],
  ...['playlist.create', 'playlist.delete', 'playlist.add', 'playlist.remove'],
]
