/** What a debug bundle is saved as. */
export const bundleFileName = ({ takenAt }: { readonly takenAt: string }): string =>
  `quorate-debug-${takenAt.replaceAll(/[-:]|\.\d+/g, '')}.json`;
