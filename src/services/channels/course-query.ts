/**
 * Lets the server recognise the queries of `get_history` and `private_history`, the course's variants of `history`. A
 * query asks the server to read a page of a log file. For these two services, the server must return that page in
 * another form, and must take the reading user from the query, because their requests have several names for it.
 */
import type { Data } from '../../protocol/envelope.ts'
import type { Query } from '../../protocol/service.ts'

/** `reader` is the user whose token opens the texts of direct messages. A plug-in cannot make such a query. */
export type CourseQuery = Query & { reader: string | undefined }

export const isCourseQuery = (query: Query): query is CourseQuery => 'reader' in query

/** Turns a page of `history` into the reply that the course's clients expect, with `messages` in place of `items`. */
export const asMessages = ({ items, ...rest }: Data): Data => ({ status: 'sucesso', messages: items, ...rest })
