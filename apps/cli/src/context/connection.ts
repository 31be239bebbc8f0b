/** Whom a run of a command asks, whom it trusts and as whom it comes. Flags go before the environment, the environment before the context. */
import { readFile } from 'node:fs/promises';
import { addressOf } from '@quorate/client/endpoints';
import { AppError } from '@quorate/core/errors/app-error';
import type { Environment } from '@quorate/kit/environment';
import { chooseTargets, splitEndpoints, type Target } from '../transport/target';
import type { TrustChoice } from '../transport/trust';
import { type Context, type Contexts, contextNamed } from './contexts';

/** What the options of every command say about it, as commander names them. */
export type ConnectionOptions = {
  readonly endpoint?: string;
  readonly socket?: string;
  readonly token?: string;
  readonly tokenFile?: string;
  readonly caFile?: string;
  readonly caFingerprint?: string;
  readonly context?: string;
};

export type Connection = {
  readonly targets: readonly Target[];
  /** Addresses that an earlier run learnt. */
  readonly known: readonly string[];
  readonly trust: TrustChoice;
  /** Null: nobody, which is right for an admin socket. */
  readonly token: string | null;
  /** The context that takes what is learnt; null: none has a part in this. */
  readonly contextName: string | null;
};

/** Where and whom to trust, and the context that has a part in it. */
export type Where = Omit<Connection, 'token'> & { readonly context: Context | null };

export type ConnectionDeps = {
  readonly env: Environment;
  readonly contexts: Contexts;
  readonly defaultSockets?: readonly string[];
};

/**
 * A token and a CA belong to the endpoints they were stored with: a context that was not asked for by name has no part in a run that names others. Throws INVALID_INPUT for what contradicts itself, NOT_FOUND for a context that is none, UNAUTHENTICATED where a token is needed and missing.
 */
export const chooseConnection = async (deps: ConnectionDeps, options: ConnectionOptions): Promise<Connection> => {
  const where = await chooseWhere(deps, options);
  if (where.targets.every((target) => target.kind === 'socket'))
    return { ...where, known: [], trust: NO_TRUST, token: null, contextName: null };
  return { ...where, token: await readToken(options, deps.env, where.context) };
};

/** The same without a token: for signing in. */
export const chooseWhere = async (
  { env, contexts, defaultSockets }: ConnectionDeps,
  options: ConnectionOptions,
): Promise<Where> => {
  // What is named outright must not be refused because of a variable that was set for all commands.
  const named =
    options.endpoint ??
    (options.socket === undefined ? nonEmpty(env.QUORATE_ENDPOINTS ?? env.QUORATE_ENDPOINT) : undefined);
  const asked = options.context ?? nonEmpty(env.QUORATE_CONTEXT);
  const contextName = asked ?? currentFor(contexts, options.socket ?? named);
  const context = contextName === null ? null : contextNamed(contexts, contextName);
  const isOfContext = named === undefined && options.socket === undefined && context !== null;
  const targets = await chooseTargets(
    { socket: options.socket, endpoints: isOfContext ? context.endpoints.join(',') : named },
    defaultSockets,
  );
  return {
    targets,
    known: isOfContext ? context.known : [],
    trust: chooseTrust(options, env, context),
    contextName: isOfContext ? contextName : null,
    context,
  };
};

/** The current context, when nothing is named or only endpoints of its own. */
const currentFor = ({ current, contexts }: Contexts, named: string | undefined): string | null => {
  const context = current === null ? undefined : contexts[current];
  if (named === undefined || context === undefined) return current;
  const own = [...context.endpoints, ...context.known];
  const isOwn = splitEndpoints(named).every((url) => own.includes(addressOf(url) ?? ''));
  return isOwn ? current : null;
};

const NO_TRUST: TrustChoice = { caFile: undefined, caFingerprint: undefined };

const chooseTrust = (
  { caFile, caFingerprint }: ConnectionOptions,
  env: Environment,
  context: Context | null,
): TrustChoice => {
  if (caFile !== undefined || caFingerprint !== undefined) return { caFile, caFingerprint };
  const ofEnv = nonEmpty(env.QUORATE_CA_FINGERPRINT);
  if (ofEnv !== undefined) return { caFile: undefined, caFingerprint: ofEnv };
  return { caFile: context?.caFile ?? undefined, caFingerprint: context?.caFingerprint ?? undefined };
};

/** Throws INVALID_INPUT for two of them or an unreadable file, UNAUTHENTICATED for none. */
const readToken = async (options: ConnectionOptions, env: Environment, context: Context | null): Promise<string> => {
  const token = (await givenToken(options)) ?? nonEmpty(env.QUORATE_TOKEN) ?? context?.credential?.token ?? '';
  if (token !== '') return checkToken(token);
  throw new AppError('UNAUTHENTICATED', {
    message:
      context === null ? 'an API token is required to connect to an endpoint' : 'you are signed out of this context',
    hint: 'Sign in with "quorate login", or provide an API token with --token-file or QUORATE_TOKEN.',
  });
};

/** The token that the options give; undefined: none. Throws INVALID_INPUT for two of them, an unreadable file, or what is no token. */
export const givenToken = async ({ token, tokenFile }: ConnectionOptions): Promise<string | undefined> => {
  if (token !== undefined && tokenFile !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: '--token and --token-file cannot be used together',
      hint: 'Use only one of the two options.',
    });
  if (tokenFile === undefined) return token === undefined ? undefined : checkToken(token);
  const text = await readFile(tokenFile, 'utf8').catch((cause: unknown) => {
    throw new AppError('INVALID_INPUT', { message: `cannot read the token file ${tokenFile}`, cause });
  });
  return checkToken(text);
};

/** Goes into a header: must not hold what would end it. */
const checkToken = (text: string): string => {
  const token = text.trim();
  if (/^[\x21-\x7e]+$/.test(token)) return token;
  throw new AppError('INVALID_INPUT', {
    message: 'the API token is empty or contains invalid characters',
    hint: 'An API token starts with "qrt_" and contains no spaces.',
  });
};

const nonEmpty = (text: string | undefined): string | undefined =>
  text === undefined || text === '' ? undefined : text;
