/** The build loads a systemd unit as its text. */
declare module '*.service' {
  const text: string;
  // biome-ignore lint/style/noDefaultExport: The text loader of esbuild has only a default export.
  export default text;
}
