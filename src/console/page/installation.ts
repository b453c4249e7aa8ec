/** What a person types to run the command line. The gateway knows how Compasso was installed, and says it in the page. */
export const commandName: string = decodeURIComponent(
  document.querySelector<HTMLMetaElement>('meta[name=command]')?.content ?? 'compasso',
)
