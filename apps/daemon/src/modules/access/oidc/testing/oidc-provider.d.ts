/** The part of oidc-provider that tests use; the package brings no types. */
declare module 'oidc-provider' {
  import type { RequestListener } from 'node:http';

  type Context = { readonly oidc?: { readonly route?: string }; body: unknown };

  export class Provider {
    constructor(issuer: string, configuration: Record<string, unknown>);
    readonly callback: () => RequestListener;
    readonly use: (middleware: (ctx: Context, next: () => Promise<void>) => Promise<void>) => void;
  }
}
