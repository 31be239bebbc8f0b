/**
 * An import that ends in `?program` provides the module's bundled source as a string. See
 * apps/daemon/small-programs.mjs.
 */
declare module '*?program' {
  export const program: string;
}
