/** Sends calls to the host service of any replica or node. See DESIGN.md. */
import type { NodeLinks } from '@quorate/agent/client/links';
import { locateHostService } from '@quorate/agent/host-service';
import {
  HOST_CALLS,
  HOST_RELAY_PATH,
  type HostCallInput,
  type HostCallName,
  type HostCallOutput,
  type HostRelayRequest,
  HostRelayResponseSchema,
  type HostRequest,
  hostRelayCall,
} from '@quorate/core/api/host-service';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { requireVoter } from '@quorate/etcd/require-voter';
import { callHostService } from '@quorate/host/service/socket';
import { withTimeout } from '@quorate/kit/abort';
import { parseMessage } from '@quorate/kit/wire';
import type { ServiceContext } from '../../../platform/context';

type RelayContext = Pick<ServiceContext, 'config' | 'etcd' | 'self'>;
export type CallsContext = RelayContext & Pick<ServiceContext, 'client' | 'gate' | 'observer'>;

/** The operations of one host. They share the errors that `createHostCalls` describes. */
export type HostClient = {
  readonly call: <Name extends HostCallName>(
    name: Name,
    input: HostCallInput<Name>,
    signal: AbortSignal,
  ) => Promise<HostCallOutput<Name>>;
};

const callLocalService = async ({ config }: RelayContext, request: HostRequest, signal: AbortSignal) =>
  callHostService(await locateHostService(config.host), request, signal);

/**
 * Handles a call that another replica sends to this replica's host service. It needs no quorum.
 *
 * @throws AppError `FORBIDDEN` if the caller is not a voter or a standby, and the errors of the call.
 */
export const relayHostCall = async (
  context: RelayContext,
  { caller, host, ...request }: HostRelayRequest & { readonly caller: string },
  signal: AbortSignal,
) => {
  await requireVoter(context.etcd, caller, signal);
  if (host !== context.self().name)
    throw new AppError('HOST_SERVICE_UNREACHABLE', { message: `${context.self().name} has the address of ${host}` });
  return { output: await callLocalService(context, request, signal) };
};

/**
 * Creates the function that returns the client for a host, as in `calls('n1').call('observe', {}, signal)`. A call needs
 * no quorum.
 *
 * A call throws `HOST_NOT_MANAGED`, `HOST_SERVICE_UNREACHABLE` (the operation may have run), `CLONE_SUSPENDED`, or the
 * operation's own error.
 */
export const createHostCalls =
  (context: CallsContext, links: NodeLinks) =>
  (host: string): HostClient => ({
    call: async (name, input, callerSignal) => {
      const { output, timeoutMs } = HOST_CALLS[name];
      // A restored copy of a cluster must not change the hosts of the original.
      if (name !== 'observe') context.gate.pass(callerSignal);
      const signal = withTimeout(callerSignal, timeoutMs);
      const send = async (): Promise<unknown> => {
        if (host === context.self().name) return callLocalService(context, { name, input }, signal);
        const member = context.observer.feed.get().members.find(({ name: memberName }) => memberName === host);
        const url = member?.replicaUrl;
        // If this replica does not reach the other one, a third one can still relay the link to its agent.
        if (!url || (!context.observer.isResponding(member.id) && links.connectedNodes().includes(host)))
          return (await links.call({ node: host, call: hostRelayCall }, { name, input }, { signal })).output;
        const request = { url, path: HOST_RELAY_PATH, body: { host, name, input }, signal, timeoutMs };
        return (await context.client().call({ ...request, method: 'POST', schema: HostRelayResponseSchema })).output;
      };
      const response = await send().catch((cause: unknown) => {
        callerSignal.throwIfAborted();
        const isUnreachable = UNREACHABLE_CODES.some((code) => isAppError(cause, code));
        if (!isUnreachable && !signal.aborted) throw cause;
        throw new AppError('HOST_SERVICE_UNREACHABLE', { message: `host ${host} does not respond`, cause });
      });
      return parseMessage(output, response, `the response of host ${host}`) as HostCallOutput<typeof name>;
    },
  });
export type HostCalls = ReturnType<typeof createHostCalls>;

const UNREACHABLE_CODES = ['DAEMON_UNREACHABLE', 'NODE_UNREACHABLE', 'STARTING', 'STOPPING'] as const;

/** Returns true if a call has failed because the host is down, or because its service has not started yet. */
export const isHostAway = (error: unknown): boolean =>
  isAppError(error, 'HOST_SERVICE_UNREACHABLE') || isAppError(error, 'HOST_NOT_MANAGED');
