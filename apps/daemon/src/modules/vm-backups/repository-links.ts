/**
 * The links through which the backup service calls hosts. Every call that names a repository passes through here, so
 * the rules of "Access to repositories" in DESIGN.md are applied in one place.
 */
import type { NodeLinks } from '@quorate/agent/client/links';
import { withRemoteRepository } from '@quorate/agent/client/remote-repository';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { isTrustedNode } from '@quorate/core/nodes/node-trust';
import { watchTrust } from './access-watch';
import type { BackupsDeps } from './deps';
import type { LocatedRepository, TrustedAccess } from './repositories';
import { THIS_REPLICA } from './trusted-hosts/choose-host';

type LinksDeps = Pick<BackupsDeps, 'links' | 'nodes' | 'nodeCache'> & {
  /** Returns the password that opens a repository now, or null if none does. */
  readonly findPassword: (repositoryId: string, signal: AbortSignal) => Promise<string | null>;
};
type Input = Readonly<Record<string, unknown>> & { readonly destination?: Partial<LocatedRepository['destination']> };
type Call = { readonly node: string; readonly input: Input; readonly signal: AbortSignal };

const isTrustedAccess = (value: unknown): value is TrustedAccess =>
  typeof value === 'object' && value !== null && 'repositoryId' in value && 'password' in value;

const listAccesses = (input: Input) =>
  Object.entries(input).flatMap(([field, access]) => (isTrustedAccess(access) ? [{ field, access }] : []));

/** Trust can be revoked while a job runs. The job's next attempt chooses another host. */
const requireTrusted = async ({ nodes }: LinksDeps, { node, signal }: Call): Promise<void> => {
  if (node === THIS_REPLICA || (await nodes(signal)).some((other) => other.name === node && isTrustedNode(other)))
    return;
  throw new AppError('FORBIDDEN', {
    message: `host ${node} is not trusted to maintain backup repositories`,
    hint: 'Retry the operation, which then runs on a trusted host.',
    data: { isFinal: false },
  });
};

/** Runs a call that needs a trusted host, and cancels the call and its grants if the host loses its trust. */
const whileTrusted = async <T>(deps: LinksDeps, call: Call, send: (call: Call) => Promise<T>): Promise<T> => {
  await requireTrusted(deps, call);
  const ended = new AbortController();
  try {
    watchTrust(deps, call.node, ended);
    ended.signal.throwIfAborted();
    return await send({ ...call, signal: AbortSignal.any([call.signal, ended.signal]) });
  } catch (error) {
    if (!call.signal.aborted) ended.signal.throwIfAborted();
    throw error;
  } finally {
    ended.abort();
  }
};

/** Connects the trusted host to each repository that is in another node's pool. That node gets no password. */
const withStorageNodes = <T>(links: NodeLinks, call: Call, send: (input: Input) => Promise<T>): Promise<T> => {
  const remote = listAccesses(call.input).find(({ access }) => access.destination.storageNode !== undefined);
  if (remote === undefined) return send(call.input);
  const { field, access } = remote;
  const { storageNode: server = '', ...destination } = access.destination;
  const grant = { client: call.node, server, destination, permission: 'admin', signal: call.signal } as const;
  return withRemoteRepository(links, grant, (connected) => {
    const input = { ...call.input, [field]: { destination: connected, password: access.password } };
    return withStorageNodes(links, { ...call, input }, send);
  });
};

/** Returns the input with the current passwords, or null if no password has changed. */
const withCurrentPasswords = async ({ findPassword }: LinksDeps, { input, signal }: Call): Promise<Input | null> => {
  const changes: Record<string, TrustedAccess> = {};
  for (const { field, access } of listAccesses(input)) {
    const password = await findPassword(access.repositoryId, signal);
    if (password !== null && password !== access.password) changes[field] = { ...access, password };
  }
  return Object.keys(changes).length === 0 ? null : { ...input, ...changes };
};

/**
 * Wraps `links.call`:
 *
 * - A call with the bucket's key or a `TrustedAccess` throws `FORBIDDEN` unless its host is trusted. It
 *   throws a retryable `CONFLICT` if the host loses its trust during the call.
 * - A call without a password, such as for a side file, goes directly to the repository's `storageNode`.
 * - A call with a password is repeated once if the password has been changed.
 */
export const createRepositoryLinks = (deps: LinksDeps): NodeLinks => ({
  ...deps.links,
  call: async (to, typedInput, options) => {
    const { links } = deps;
    const call = { node: to.node, input: typedInput as Input, signal: options.signal };
    const { destination } = call.input;
    if (destination?.storageNode !== undefined)
      return links.call({ ...to, node: destination.storageNode }, typedInput, options);
    const needsTrust = destination?.kind === 's3' || listAccesses(call.input).length > 0;
    const send = (sent: Call) =>
      withStorageNodes(links, sent, (routed) =>
        links.call(to, routed as typeof typedInput, { ...options, signal: sent.signal }),
      );
    const attempt = (input: Input) => (needsTrust ? whileTrusted(deps, { ...call, input }, send) : send(call));
    return attempt(call.input).catch(async (error: unknown) => {
      const input = isAppError(error, 'REPOSITORY_PASSWORD_INVALID') ? await withCurrentPasswords(deps, call) : null;
      if (input === null) throw error;
      return attempt(input);
    });
  },
});
