/** The numbers in a version of RabbitMQ or a tag of its image, such as `4.2` in `4.2-management`; undefined if none. */
export const readRabbitVersion = (text: string): string | undefined =>
  /^(\d(\.\d{1,3}){0,2})([-+~].*)?$/.exec(text)?.[1]
