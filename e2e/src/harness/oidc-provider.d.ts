/** Declares the part of oidc-provider that tests use, because the package has no type definitions. */
declare module 'oidc-provider' {
  import type { RequestListener } from 'node:http';

  export class Provider {
    constructor(issuer: string, configuration: Record<string, unknown>);
    readonly callback: () => RequestListener;
  }
}
