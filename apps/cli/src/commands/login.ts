import { hostname } from 'node:os';
import path from 'node:path';
import { CreateApiTokenOutputSchema, RevokeApiTokenOutputSchema } from '@quorate/core/api/access';
import { WhoAmISchema } from '@quorate/core/api/session';
import { AppError } from '@quorate/core/errors/app-error';
import { createClient, type QuorateClient } from '../client';
import { chooseWhere, givenToken, type Where } from '../context/connection';
import { type Context, ContextNameSchema, type Contexts, type Credential, withContext } from '../context/contexts';
import { type PersonOptions, readPerson, withPerson } from '../context/person';
import { withSignIn } from '../context/sign-in';
import type { Session } from '../session';
import { endpointOf, splitEndpoints } from '../transport/target';
import { until } from '../view/words';
import { type AddCommand, show, verb } from './command';
import { revokeApiToken } from './token';

type LoginOptions = PersonOptions & { readonly ttl: string };
type Login = { readonly credential: Credential; readonly client: QuorateClient };

export const loginCommand: AddCommand = (run) =>
  withPerson(
    verb(
      'login',
      'Sign in to a cluster, and save its endpoints, CA and your credentials as a context for later commands.',
    ),
  )
    .option('--ttl <duration>', 'how long you stay signed in, from 5m to 366d', '12h')
    .addHelpText(
      'after',
      `
Signing in with a password creates a temporary API token named "quorate login on HOST" and stores it in
$XDG_CONFIG_HOME/quorate/config.json (mode 0600). "quorate logout" revokes the token.
With --token-file, your existing token is validated and stored instead.
Use --context to name the context. By default, the current context is reused if it has the same endpoints.
Otherwise, the context is named after the host of the first endpoint.

Examples:
  quorate login --endpoint https://10.0.0.10:8080,https://10.0.0.11:8080 --ca-fingerprint sha256:…
  quorate login --endpoint https://10.0.0.10:8080 --ca-file ca.crt --user ada --context production
  printf %s "$PASSWORD" | quorate login --user ada --password-stdin --ttl 1h
  quorate login --endpoint https://10.0.0.10:8080 --ca-fingerprint sha256:… --token-file ci-token --context ci`,
    )
    .action(run((session, options: LoginOptions) => login(session, options)));

const login = async (session: Session, options: LoginOptions): Promise<void> => {
  const before = await session.contexts.read();
  const name = contextName(session, before);
  const isNew = !Object.hasOwn(before.contexts, name);
  // A context that this very command makes cannot be looked up yet.
  const where = await chooseWhere(
    {
      ...session,
      env: { ...session.env, QUORATE_CONTEXT: undefined },
      contexts: isNew ? { ...before, current: null } : before,
    },
    { ...session.options, context: isNew ? undefined : name },
  );
  const endpoints = where.targets.flatMap((target) => (target.kind === 'endpoint' ? [endpointOf(target)] : []));
  const token = await givenToken(session.options);
  const save = async ({ credential, client }: Login): Promise<Credential> => {
    const context: Context = {
      endpoints,
      known: client.knownUrls().filter((url) => !endpoints.includes(url)),
      caFingerprint: where.trust.caFingerprint ?? null,
      caFile: where.trust.caFile === undefined ? null : path.resolve(where.trust.caFile),
      credential,
    };
    const now = await session.contexts.read();
    await session.contexts.write({ ...withContext(now, name, context), current: name });
    return credential;
  };
  await session.contexts.checkWritable();
  const credential =
    token === undefined
      ? await loginWithPassword(session, { where, save }, options)
      : await save(await loginWithToken(session, where, token));
  const answer = {
    context: name,
    endpoints,
    name: credential.name,
    role: credential.role,
    expiresAt: credential.expiresAt,
  };
  const expiry =
    credential.expiresAt === null ? '' : `; the token expires ${until(credential.expiresAt, session.terminal.now())}`;
  show(session, answer, () => `signed in as ${credential.name} (${credential.role}), context ${name}${expiry}\n`);
};

type Destination = { readonly where: Where; readonly save: (login: Login) => Promise<Credential> };

/** The previous token of the context is revoked only after the new token is saved. */
const loginWithPassword = async (
  session: Session,
  { where, save }: Destination,
  options: LoginOptions,
): Promise<Credential> => {
  const { person } = await readPerson(session, options);
  return withSignIn(session, { where, person }, async ({ client, answer: { user } }) => {
    if (user.mustChangePassword) {
      throw new AppError('PASSWORD_CHANGE_REQUIRED', {
        message: `${user.userName} has a temporary password, which must be changed before signing in`,
        hint: `Run "quorate account password --user ${user.userName}" with the same endpoint, then sign in again.`,
      });
    }
    const input = { name: `quorate login on ${hostname()}`.slice(0, 80), role: user.role, ttl: options.ttl };
    const { token, plaintext } = await client.ask(CreateApiTokenOutputSchema, (api, at) =>
      api.access.tokens.create.mutate(input, at),
    );
    const credential = {
      token: plaintext,
      tokenId: token.id,
      name: user.userName,
      role: token.role,
      expiresAt: token.expiresAt,
    };
    await save({ client, credential }).catch(async (cause: unknown) => {
      throw new AppError('SECRET_NOT_DELIVERED', {
        message: 'cannot save the new token',
        hint: await revokeApiToken(client, token.id),
        cause,
      });
    });
    const former = where.context?.credential?.tokenId ?? null;
    // What it replaces would expire by itself.
    if (former !== null)
      await client
        .ask(RevokeApiTokenOutputSchema, (api, at) => api.access.tokens.revoke.mutate({ id: former }, at))
        .catch(() => undefined);
    return credential;
  });
};

const loginWithToken = async (session: Session, where: Where, token: string): Promise<Login> => {
  const client = createClient({ ...where, token, signal: session.signal });
  const { name, role } = await client.ask(WhoAmISchema, (api, at) => api.session.whoAmI.query(undefined, at));
  return { client, credential: { token, tokenId: null, name, role, expiresAt: null } };
};

/** The one that is named, the current one where it is about the same endpoints, else the host that is named first. Throws INVALID_INPUT. */
const contextName = ({ options, env }: Session, { current, contexts }: Contexts): string => {
  const named = splitEndpoints(options.endpoint ?? env.QUORATE_ENDPOINTS ?? env.QUORATE_ENDPOINT ?? '');
  const isSame =
    current !== null &&
    (named.length === 0 || named.some((url) => contexts[current]?.endpoints.includes(url.replace(/\/$/, ''))));
  const name = options.context || env.QUORATE_CONTEXT || (isSame ? current : hostIn(named[0]));
  if (ContextNameSchema.safeParse(name).success) return name;
  throw new AppError('INVALID_INPUT', {
    message: `${JSON.stringify(name)} is not a valid context name`,
    hint: 'Use up to 64 letters, digits, ".", "_" and "-".',
  });
};

const hostIn = (url = ''): string =>
  URL.canParse(url)
    ? new URL(url).hostname
        .replaceAll(/[^A-Za-z0-9._-]+/g, '-')
        .replace(/^-+/, '')
        .slice(0, 64)
    : 'default';
