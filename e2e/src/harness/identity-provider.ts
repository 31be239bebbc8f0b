/**
 * Runs a certified OpenID Connect provider (oidc-provider) in the test process, with its own sign-in and consent pages.
 * The provider accepts any password.
 */
import { randomBytes } from 'node:crypto';
import { appendFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Provider } from 'oidc-provider';
import type { Replica } from './replica';

export type IdentityProvider = {
  readonly clientSecret: string;
  /** Adds the provider to a replica's configuration file. The change takes effect when the replica next starts. */
  readonly configure: (replica: Replica) => void;
  readonly close: () => Promise<void>;
};

/**
 * Starts the provider. `users` maps each login name to its claims. Only the given replicas are valid redirect targets.
 */
export const startIdentityProvider = async (options: {
  readonly host: string;
  readonly replicas: readonly Replica[];
  readonly users: Readonly<Record<string, object>>;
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
      claims: async () => ({ ...options.users[sub], sub }),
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
