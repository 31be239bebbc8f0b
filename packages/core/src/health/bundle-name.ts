/** Returns the file name for a debug bundle, such as "quorate-debug-20260301T120000Z.json". */
export const bundleFileName = ({ takenAt }: { readonly takenAt: string }): string =>
  `quorate-debug-${takenAt.replaceAll(/[-:]|\.\d+/g, '')}.json`;
