/** Gives the tests of the public listener the services of a real replica, which runs in the test's process. */
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { SessionResponseSchema } from '@quorate/core/api/session';
import { afterAll, afterEach, beforeAll, onTestFinished, vi } from 'vitest';
import type { PublicServerDeps } from '../../api/http-server';
import { bearer, servePublic } from '../../api/testing/serve-public';
import type { ApiServices } from '../../platform/rpc/services';
import { createLocalReplica, type LocalReplica } from './local-replica';

export const ADA = { userName: 'ada', password: 'correct horse battery' };

/**
 * Runs the replica `n1` with the administrator `ADA` for the tests of a file. A test observes a service or makes it fail
 * with `vi.spyOn(api.services.NAME, …)`, which is undone after the test.
 *
 * @param address - A loopback address that no other test file uses.
 */
export const useRealApi = (address: string) => {
  const createToken = async (name: string, input: object) => {
    const created = await api.replica.call('mutation', 'access.tokens.create', { name, ...input });
    return bearer(CreateApiTokenOutputSchema.parse(created).plaintext);
  };
  const api = {
    url: `http://${address}:8080`,
    replica: {} as LocalReplica,
    services: {} as ApiServices,
    /** The headers of an API token for each role. `scoped` is an administrator with only the scope `join-tokens`. */
    as: {} as Record<'admin' | 'operator' | 'viewer' | 'scoped', ReturnType<typeof bearer>>,
    createToken,
    /** Opens another public listener for the rest of the test, with its own options and rate limits. */
    serve: async (deps: Partial<PublicServerDeps> = {}) => {
      const served = await servePublic({ services: () => api.services, ...deps });
      onTestFinished(served.close);
      return served;
    },
    /** Starts a session. `headers` has its access token, and `cookie` is the value of a `Cookie` header. */
    signIn: async (credentials: object = ADA) => {
      const headers = { 'content-type': 'application/json' };
      const response = await fetch(`${api.url}/v1/session`, {
        method: 'POST',
        headers,
        body: JSON.stringify(credentials),
      });
      const { accessToken, sessionId } = SessionResponseSchema.parse(await response.json());
      return {
        headers: bearer(accessToken),
        cookie: response.headers.getSetCookie()[0]?.split(';')[0] ?? '',
        end: () => api.replica.call('mutation', 'access.sessions.revoke', { id: sessionId }),
      };
    },
  };
  beforeAll(async () => {
    api.replica = await createLocalReplica(address, 'n1');
    await api.replica.serve({}, { onServices: (services) => void Object.assign(api, { services }) });
    await api.replica.call('mutation', 'access.init', ADA);
    for (const role of ['admin', 'operator', 'viewer'] as const) api.as[role] = await createToken(role, { role });
    api.as.scoped = await createToken('scoped', { role: 'admin', scopes: ['join-tokens'] });
  });
  afterEach(() => void vi.restoreAllMocks());
  afterAll(() => api.replica.remove());
  return api;
};
