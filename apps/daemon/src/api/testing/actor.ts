import type { Actor } from '../../platform/rpc/actor';

/** Builds an authenticated caller. The default is an API token with the admin role. */
export const actor = (overrides: Partial<Actor> = {}): Actor => ({
  kind: 'api-token',
  name: 'ci',
  from: '127.0.0.1',
  role: 'admin',
  projectRoles: {},
  scopes: null,
  id: 'k3v9x2m4qd',
  sessionId: null,
  mustChangePassword: false,
  ...overrides,
});
