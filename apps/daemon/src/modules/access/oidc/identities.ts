/** Everything that people do at the identity provider: sign in, link the account that they have, sign out. */
import type { RecordEvent } from '@quorate/core/events/event';
import { withTimeout } from '@quorate/kit/abort';
import type { Actor } from '../../../platform/rpc/actor';
import type { AccessView } from '../authentication/access-view';
import type { AccessKeyPort } from '../sessions/signed-secrets';
import { createExchange, type Exchange } from './exchange';
import { openIdToken } from './id-token';
import { createIdentityLink } from './link-identity';
import { createOidcSignIn } from './oidc-sign-in';

type ExchangeDeps = Parameters<typeof createExchange>[0];
/** What a replica tells about the provider and itself. */
export type OidcGiven = Pick<ExchangeDeps, 'config' | 'proxySettings' | 'publicUrls'> & {
  readonly recordEvent: RecordEvent;
};
type IdentitiesDeps = OidcGiven &
  Omit<ExchangeDeps, 'sessions'> &
  Omit<Parameters<typeof createIdentityLink>[0], 'exchange'> &
  Omit<Parameters<typeof createOidcSignIn>[0], 'exchange'> &
  Omit<Parameters<typeof createSignOut>[0], 'exchange'>;

export const createIdentities = (deps: IdentitiesDeps) => {
  const exchange = createExchange({ ...deps, sessions: deps.store });
  return {
    /** What the sign-in page offers; null: nothing. */
    offer: exchange.label === null ? null : { label: exchange.label },
    session: { ...createOidcSignIn({ ...deps, exchange }), end: createSignOut({ ...deps, exchange }) },
    account: createIdentityLink({ ...deps, exchange }),
  };
};

/** Where somebody who signed out here may sign out at the identity provider as well. It is an offer: our own end of the session never waits for it to succeed. */
type SignOutDeps = {
  readonly view: Pick<AccessView, 'sessions'>;
  readonly key: AccessKeyPort;
  readonly exchange: Pick<Exchange, 'label' | 'signOutUrl'>;
  readonly end: (actor: Actor, everywhere: boolean, signal: AbortSignal) => Promise<{ revoked: number }>;
};
type Ended = { readonly revoked: number; readonly provider: { readonly label: string; readonly url: string } | null };

/** For the provider to say where; usually that is known already. */
const ASK_MS = 2_000;

const createSignOut =
  ({ view, key, exchange, end }: SignOutDeps) =>
  /** The session of the caller, or all of the user. `provider`: null unless the session began there and it can be ended there. */
  async (actor: Actor, everywhere: boolean, signal: AbortSignal): Promise<Ended> => {
    const session = actor.sessionId === null ? undefined : view.sessions().get(actor.sessionId)?.value;
    const { revoked } = await end(actor, everywhere, signal);
    if (session?.method !== 'oidc' || exchange.label === null) return { revoked, provider: null };
    const url = await exchange.signOutUrl(openIdToken(key, session), withTimeout(signal, ASK_MS));
    return { revoked, provider: url === null ? null : { label: exchange.label, url } };
  };
