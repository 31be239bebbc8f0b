/** Types for the part of the oidc-provider package that the tests use. The package has no types of its own. */
declare module 'oidc-provider' {
  import type { RequestListener } from 'node:http';

  type Context = { readonly oidc?: { readonly route?: string }; body: unknown };

  export class Provider {
    constructor(issuer: string, configuration: Record<string, unknown>);
    readonly callback: () => RequestListener;
    readonly use: (middleware: (ctx: Context, next: () => Promise<void>) => Promise<void>) => void;
  }
}
