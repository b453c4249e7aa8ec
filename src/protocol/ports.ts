/** Default TCP ports; PORT_OFFSET is added to each. */
export const PORTS = {
  brokerFront: 5555,
  brokerBack: 5556,
  proxyIn: 5557,
  proxyOut: 5558,
  ref: 5559,
  peer: 5560,
  amqp: 5672,
  http: 8080,
  health: 9100,
} as const

/** On a host with several roles, their health ports are counted from the first. Further servers follow the first. */
export const HEALTH_OFFSETS = {
  ref: 0,
  broker: 1,
  proxy: 2,
  console: 3,
  amqp: 4,
  listener: 5,
  node: 10,
  server: 11,
} as const
