/** Quotes text, if necessary, so that a POSIX shell reads it as one argument. */
export const shellQuote = (text: string): string =>
  /^[\w%+,./:=@-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
