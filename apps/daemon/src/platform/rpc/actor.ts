import type { Role, Scope } from '@quorate/core/access/role';
import type { Change } from '../store/txn';

/**
 * Who asks, for every procedure but the open ones. `id` is the user's for a session, the token's for an API token, null on the admin socket. `from` is the
 * remote address, or "admin-socket".
 */
export type Actor = {
  readonly kind: 'session' | 'api-token' | 'admin-socket';
  readonly name: string;
  readonly from: string;
  readonly role: Role;
  /** Null: everything the role may. */
  readonly scopes: readonly Scope[] | null;
  readonly id: string | null;
  readonly sessionId: string | null;
  /** True: nothing but the own account may be touched until the password is changed. */
  readonly mustChangePassword: boolean;
};

/** Whoever may write to the admin socket. */
export const LOCAL_ADMINISTRATOR: Actor = {
  kind: 'admin-socket',
  name: 'local administrator',
  from: 'admin-socket',
  role: 'admin',
  scopes: null,
  id: null,
  sessionId: null,
  mustChangePassword: false,
};

/** Where a request comes from, for sign-ins: throttled, locked and recorded by it. `agent` is its User-Agent. */
export type Origin = { readonly from: string; readonly agent: string };

export type ActorChange = Change<Actor>;
