/** A certified OpenID Connect provider in this process, with its own pages for signing in and consenting. Any password is right. */
import { randomBytes } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Provider } from 'oidc-provider';
import type { Replica } from './replica';

export type IdentityProvider = {
  readonly clientSecret: string;
  /** Adds the provider to the configuration of a replica, which reads it at its next start. */
  readonly configure: (replica: Replica) => void;
  readonly close: () => Promise<void>;
};

/** `people`: login → what the provider tells of it. Only these replicas may be returned to. */
export const startIdentityProvider = async (options: {
  readonly host: string;
  readonly replicas: readonly Replica[];
  readonly people: Readonly<Record<string, object>>;
}): Promise<IdentityProvider> => {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, options.host, resolve));
  const issuer = `http://${options.host}:${(server.address() as AddressInfo).port}`;
  const clientSecret = randomBytes(24).toString('hex');
  const provider = new Provider(issuer, {
    clients: [
      {
        client_id: 'quorate',
        client_secret: clientSecret,
        redirect_uris: options.replicas.map(({ publicUrl }) => `${publicUrl}/sign-in`),
      },
    ],
    claims: { openid: ['sub'], email: ['email'], profile: ['name', 'preferred_username', 'groups'] },
    findAccount: async (_ctx: unknown, sub: string) => ({
      accountId: sub,
      claims: async () => ({ ...options.people[sub], sub }),
    }),
    cookies: { keys: [randomBytes(16).toString('hex')] },
  });
  server.on('request', provider.callback());
  return {
    clientSecret,
    configure: (replica) => {
      replica.ensureConfig();
      const oidc = {
        issuer,
        client_id: 'quorate',
        client_secret: clientSecret,
        label: 'Example ID',
        allow_insecure_issuer: true,
      };
      appendFileSync(
        replica.configFile,
        `access:\n  oidc: ${JSON.stringify({ ...oidc, role_map: { staff: 'operator', admins: 'admin' } })}\n`,
      );
    },
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
};
