/** What a person types to run the command line. The gateway knows how Compasso was installed, and tells the page. */
export const commandName: string = decodeURIComponent(
  document.querySelector<HTMLMetaElement>('meta[name=command]')?.content ?? 'compasso',
)
