/** Parses JSON text. Returns undefined if the text is absent or is not JSON. */
export const tryParseJson = (text: string | null | undefined): unknown => {
  try {
    return JSON.parse(text ?? '');
  } catch {
    return undefined;
  }
};
