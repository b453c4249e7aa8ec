/** The sample data that the old services started with. Their clients and their manuals refer to it. */

/** The songs with the ids 1 to 5: the id of the track in the catalogue → its album. */
export const ALBUMS: ReadonlyMap<string, string> = new Map([
  ['bohemian-rhapsody', 'A Night at the Opera'],
  ['imagine', 'Imagine'],
  ['hotel-california', 'Hotel California'],
  ['smells-like-teen-spirit', 'Nevermind'],
  ['billie-jean', 'Thriller'],
])

export const PROFILES: ReadonlyMap<string, object> = new Map([
  ['user1', { nome: 'Antonio', email: 'antonio@example.com' }],
  ['user2', { nome: 'Maria', email: 'maria@example.com' }],
])

export const FIRST_PLAYLIST = { user: 'user1', name: 'Favoritas' }

export const PEOPLE: ReadonlyMap<string, object> = new Map([
  ['joao', { idade: 22n, cidade: 'São Paulo' }],
  ['ana', { idade: 30n, cidade: 'Curitiba' }],
  ['mario', { idade: 28n, cidade: 'Recife' }],
])

/** For clients that search by id, which counts from 1. */
export const NAMES: readonly string[] = ['João', 'Maria', 'Ana', 'Carlos']
