/**
 * Combines the single sign-on features of the access service: OIDC sign-in, account linking and sign-out at the
 * identity provider.
 */
import type { RecordEvent } from '@quorate/core/events/event';
import { withTimeout } from '@quorate/kit/abort';
import { memoizeLast } from '@quorate/kit/memoize';
import type { Actor } from '../../../platform/rpc/actor';
import type { AccessView } from '../authentication/access-view';
import type { AccessKeyGetter } from '../authentication/signed-secrets';
import { decryptIdToken } from '../sessions/id-token';
import { createOidcExchange, type OidcExchange } from './exchange';
import { createIdentityLink } from './link-identity';
import { createOidcSignIn } from './oidc-sign-in';

type ExchangeDeps = Parameters<typeof createOidcExchange>[0];
/** The settings and callbacks that the replica supplies for single sign-on. */
export type OidcOptions = Pick<ExchangeDeps, 'proxySettings' | 'publicUrls'> & {
  readonly getConfig: () => ExchangeDeps['config'];
  readonly recordEvent: RecordEvent;
};
type SingleSignOnDeps = OidcOptions &
  Omit<ExchangeDeps, 'config' | 'sessions'> &
  Omit<Parameters<typeof createIdentityLink>[0], 'exchange'> &
  Omit<Parameters<typeof createOidcSignIn>[0], 'exchange'> &
  Omit<Parameters<typeof createSignOut>[0], 'exchange'>;

/** Creates the single sign-on methods, grouped by the service (`session` or `account`) that exposes them. */
export const createSingleSignOn = (deps: SingleSignOnDeps) => {
  const getExchange = memoizeLast((config: ExchangeDeps['config']) =>
    createOidcExchange({
      ...deps,
      config,
      sessions: deps.store,
      logger: deps.logger.child({ issuer: config?.issuer }),
    }),
  );
  // The configuration is a cluster setting, so every step of a sign-in uses the current one.
  const current = (): OidcExchange => getExchange(deps.getConfig());
  const exchange: OidcExchange = {
    get label() {
      return current().label;
    },
    start: (...args) => current().start(...args),
    verifyResponse: (...args) => current().verifyResponse(...args),
    redeem: (...args) => current().redeem(...args),
    signOutUrl: (...args) => current().signOutUrl(...args),
  };
  return {
    /** Returns the single sign-on option that the sign-in page shows, or null if no provider is configured. */
    getSignInOption: () => (exchange.label === null ? null : { label: exchange.label }),
    session: { ...createOidcSignIn({ ...deps, exchange }), end: createSignOut({ ...deps, exchange }) },
    account: createIdentityLink({ ...deps, exchange }),
  };
};

type SignOutDeps = {
  readonly view: Pick<AccessView, 'sessions'>;
  readonly key: AccessKeyGetter;
  readonly exchange: Pick<OidcExchange, 'label' | 'signOutUrl'>;
  readonly end: (actor: Actor, everywhere: boolean, signal: AbortSignal) => Promise<{ revoked: number }>;
};
type SignOutResult = {
  readonly revoked: number;
  readonly provider: { readonly label: string; readonly url: string } | null;
};

/** The timeout for looking up the provider's sign-out URL. The discovery document is usually cached. */
const SIGN_OUT_URL_TIMEOUT_MS = 2_000;

/**
 * Creates the function that revokes the caller's session, or all of the user's sessions, and then returns the URL at
 * which the user can also sign out of the identity provider. The revocation never depends on the provider.
 */
const createSignOut =
  ({ view, key, exchange, end }: SignOutDeps) =>
  /** `provider` in the result is null unless the session started with OIDC and the provider has a sign-out URL. */
  async (actor: Actor, everywhere: boolean, signal: AbortSignal): Promise<SignOutResult> => {
    const session = actor.sessionId === null ? undefined : view.sessions().get(actor.sessionId)?.value;
    const { revoked } = await end(actor, everywhere, signal);
    if (session?.method !== 'oidc' || exchange.label === null) return { revoked, provider: null };
    const url = await exchange.signOutUrl(decryptIdToken(key, session), withTimeout(signal, SIGN_OUT_URL_TIMEOUT_MS));
    return { revoked, provider: url === null ? null : { label: exchange.label, url } };
  };
