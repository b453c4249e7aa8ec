import type { ComponentChildren } from 'preact'

type Column<Item> = { title: string; show(item: Item): ComponentChildren }

type Props<Item> = {
  items: readonly Item[]
  keyOf(item: Item): string | number
  name: Column<Item>
  numbers: Column<Item>[]
  texts?: Column<Item>[]
  caption?: string
  look?: string
}

/** A table with a row for each item. A phone may have no room for its head, so each cell has its title too. */
export function Table<Item>({ items, keyOf, name, numbers, texts = [], caption, look }: Props<Item>) {
  const columns = [...numbers, ...texts]
  const classOf = (column: Column<Item>): string => (numbers.includes(column) ? 'number' : 'text')
  return (
    <table class={look}>
      {caption && <caption>{caption}</caption>}
      <thead>
        <tr>
          <th scope="col">{name.title}</th>
          {columns.map((column) => (
            <th key={column.title} scope="col" class={classOf(column)}>
              {column.title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {items.map((item) => (
          <tr key={keyOf(item)}>
            <th scope="row">{name.show(item)}</th>
            {columns.map((column) => (
              <td key={column.title} class={classOf(column)} data-title={column.title}>
                {column.show(item)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  )
}
