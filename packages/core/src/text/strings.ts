/** Small string operations that would otherwise be written as regular expressions. */

/** Splits text into chunks of `size` characters. The last chunk may be shorter. */
export const chunkText = (text: string, size: number): string[] =>
  Array.from({ length: Math.ceil(text.length / size) }, (_, index) => text.slice(index * size, (index + 1) * size));

/** Removes the slashes at the end of a path. The root path "/" is returned unchanged. */
export const withoutTrailingSlashes = (path: string): string => path.replace(/(?<=.)\/+$/, '');
