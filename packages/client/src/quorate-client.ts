/**
 * A typed client of a Quorate cluster for browsers, scripts and tools: give it the addresses of one or more replicas; calls and streams move to another
 * when the serving one dies, and a change happens once. See README.md.
 */
import { createTRPCClient, type TRPCClient } from '@trpc/client';
import type { AnyRouter } from '@trpc/server';
import type { CallDeps, Credentials } from './call';
import { createEndpointList } from './endpoints';
import { failoverLink } from './failover-link';
import { type ClientPorts, platformPorts } from './ports';
import { createProber } from './prober';
import { createServing, type ServingState } from './serving';
import { createWatchdog } from './watchdog';

export type QuorateClientOptions = {
  /** Public addresses of replicas, the preferred first: "https://r1.example:8080". The others of the cluster are learnt from its answers. */
  readonly endpoints: readonly string[];
  /** Addresses that an earlier run learnt: asked like the others, and dropped when the cluster no longer has them. */
  readonly known?: readonly string[];
  /** An API token, or where the present token comes from. */
  readonly credentials: string | Credentials;
  readonly ports?: Partial<ClientPorts>;
  /** False: only these endpoints are asked, whatever the cluster says about others. An admin socket has no others. Default true. */
  readonly learns?: boolean;
};

/** Who serves, for people: a banner, a log line. */
export type ServingView = {
  readonly state: () => ServingState;
  readonly subscribe: (listener: () => void) => () => void;
  /** Looks for a replica that is ready when the serving one has no quorum; resolves with whether one was found and taken. */
  readonly seekReady: (reason: string) => Promise<boolean>;
  /** Whether this endpoint is ready to read and write; the one that serves stays. */
  readonly isReady: (url: string) => Promise<boolean>;
  /** Goes to this endpoint if it is ready, because a person asks for it; resolves with whether it serves. Nothing ever goes back by itself. */
  readonly use: (url: string) => Promise<boolean>;
  /** Asks all again who serves; resolves with whether anybody does. */
  readonly search: () => Promise<boolean>;
};

export type QuorateClient<Router extends AnyRouter> = {
  readonly api: TRPCClient<Router>;
  readonly serving: ServingView;
};

/** Throws INVALID_INPUT for a missing or false address. For a failed call, `toClientError` returns the AppError. */
export const createQuorateClient = <Router extends AnyRouter>({
  endpoints,
  known = [],
  credentials,
  ports: own,
  learns = true,
}: QuorateClientOptions): QuorateClient<Router> => {
  const ports = { ...platformPorts, ...own };
  const prober = createProber(ports);
  const serving = createServing(ports, createEndpointList(endpoints, known), prober);
  const deps: CallDeps = {
    ports,
    serving: learns ? serving : { ...serving, learn: () => undefined },
    watchdog: createWatchdog(ports, serving, prober),
    credentials: typeof credentials === 'string' ? { get: () => credentials } : credentials,
  };
  return {
    api: createTRPCClient<Router>({ links: [failoverLink(deps)] }),
    serving: {
      state: serving.state,
      subscribe: serving.subscribe,
      seekReady: serving.seekReady,
      isReady: serving.isReady,
      use: serving.use,
      search: () => serving.suspect(serving.current().url, 'asked again'),
    },
  };
};
