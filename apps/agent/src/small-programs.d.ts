/** See apps/daemon/small-programs.mjs. */
declare module '*?program' {
  export const program: string;
}
