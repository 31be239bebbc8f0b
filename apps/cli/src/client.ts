/** What the commands ask of a cluster, over the shared client. Every method throws AppError only, and answers of a form that this version knows. */

import type { Readable } from 'node:stream';
import { toClientError } from '@quorate/client/client-error';
import { createQuorateClient, type QuorateClient as SharedClient } from '@quorate/client/quorate-client';
import { isOutcomeUnknown, type OutcomeCheck } from '@quorate/client/unknown-outcome';
import { type ListAuditOutput, ListAuditOutputSchema } from '@quorate/core/api/audit';
import { type ClusterStatus, ClusterStatusSchema, type MemberList, MemberListSchema } from '@quorate/core/api/cluster';
import type { VmConsole } from '@quorate/core/api/vm-console';
import { AppError } from '@quorate/core/errors/app-error';
import { withCurrentResponseNames } from '@quorate/core/versions/legacy-names';
import type { AppRouter } from '@quorate/daemon/router';
import { toOutcomeUnknown } from '@quorate/kit/terminal/unknown-outcome';
import type { z } from 'zod';
import type { Connection } from './context/connection';
import { type StreamObserver, streamOf } from './stream';
import { type ConsoleEnds, holdConsole } from './transport/console';
import { download } from './transport/download';
import { createNodeFetch, routeTo } from './transport/node-fetch';
import { endpointOf } from './transport/target';
import { createTrust } from './transport/trust';
import { upload } from './transport/upload';

export type Api = SharedClient<AppRouter>['api'];
type At = { readonly signal: AbortSignal; readonly context: { readonly checkOutcome?: OutcomeCheck } };

export type QuorateClient = {
  /** The answer to one question, parsed. */
  readonly ask: <S extends z.ZodType>(
    schema: S,
    question: (api: Api, at: At) => Promise<unknown>,
  ) => Promise<z.output<S>>;
  readonly status: () => Promise<ClusterStatus>;
  readonly members: () => Promise<MemberList>;
  /** What a subscription brings, parsed, over lost replicas too, until the command is interrupted or `until` aborts. */
  readonly follow: <S extends z.ZodType>(
    schema: S,
    subscribe: (api: Api, observer: StreamObserver) => { readonly unsubscribe: () => void },
    options: { readonly onLost: (error: AppError) => void; readonly until?: AbortSignal },
  ) => AsyncIterable<z.output<S>>;
  /** The whole audit log as text, one entry a line. */
  readonly exportAudit: () => AsyncIterable<Buffer>;
  /** A file from the replica that answered last, piece by piece; from that byte on. */
  readonly getFile: (path: string, from?: number) => AsyncIterable<Buffer>;
  /** Sends a file to the replica that answered last. */
  readonly putFile: <S extends z.ZodType>(
    schema: S,
    file: { readonly path: string; readonly body: Readable; readonly sizeBytes: number },
  ) => Promise<z.output<S>>;
  /** Holds a console at the replica that answered last, until it ends. */
  readonly holdConsole: (ticket: VmConsole, ends: ConsoleEnds) => Promise<void>;
  /** Addresses of the replicas that were named or learnt. */
  readonly knownUrls: () => readonly string[];
};

export type ClientOptions = Omit<Connection, 'contextName' | 'token'> & {
  /** The present token, or one that may change while the command runs. */
  readonly token: string | null | (() => string | null);
  readonly signal: AbortSignal;
  /** Finds out the result of a change whose response was lost. */
  readonly checkOutcome?: OutcomeCheck;
};

/** A client for these targets. Throws INVALID_INPUT for what is wrong with the CA. */
export const createClient = ({ targets, known, trust, token, signal, checkOutcome }: ClientOptions): QuorateClient => {
  const socket = targets.find((target) => target.kind === 'socket');
  const trusting = createTrust(trust);
  const socketPath = socket === undefined ? null : endpointPath(endpointOf(socket));
  const fetch = createNodeFetch(trusting, socketPath);
  const tokenNow = typeof token === 'function' ? token : () => token;
  const { api, serving } = createQuorateClient<AppRouter>({
    endpoints: targets.map(endpointOf),
    known,
    credentials: { get: tokenNow },
    ports: { fetch },
    learns: socket === undefined,
  });
  const ask: QuorateClient['ask'] = async (schema, question) => {
    const answer = await question(api, { signal, context: checkOutcome === undefined ? {} : { checkOutcome } }).catch(
      (thrown: unknown) => {
        signal.throwIfAborted();
        throw explain(toClientError(thrown));
      },
    );
    return parseAnswer(schema, answer);
  };
  const listAudit = (): Promise<ListAuditOutput> =>
    ask(ListAuditOutputSchema, (to, at) => to.audit.list.query({ limit: 1 }, at));
  return Object.freeze({
    ask,
    status: () => ask(ClusterStatusSchema, (to, at) => to.cluster.status.query(undefined, at)),
    members: () => ask(MemberListSchema, (to, at) => to.cluster.members.query(undefined, at)),
    follow: async function* (schema, subscribe, { onLost, until }) {
      try {
        const events = streamOf((observer) => subscribe(api, observer), {
          signal: until === undefined ? signal : AbortSignal.any([signal, until]),
          onLost: (error) => onLost(explain(error)),
        });
        for await (const { data } of events) yield parseAnswer(schema, data);
      } catch (thrown) {
        throw explain(toClientError(thrown));
      }
    },
    exportAudit: async function* () {
      // A question first: whoever answers it is there for the long answer too.
      await listAudit();
      yield* download(fetch, { url: serving.state().url, path: '/v1/audit/export', token: tokenNow(), signal });
    },
    getFile: (path, first = 0) => download(fetch, { url: serving.state().url, path, first, token: tokenNow(), signal }),
    putFile: async (schema, file) =>
      parseAnswer(schema, await upload(fetch, { url: serving.state().url, ...file, token: tokenNow(), signal })),
    holdConsole: async ({ path, protocols }, ends) =>
      holdConsole(
        await routeTo(trusting, socketPath, { address: serving.state().url + path, signal: ends.signal }),
        protocols,
        ends,
      ),
    knownUrls: () => (socket === undefined ? serving.state().endpoints.map(({ url }) => url) : []),
  });
};

const endpointPath = (endpoint: string): string => endpoint.slice(endpoint.indexOf(':') + 1);

const parseAnswer = <S extends z.ZodType>(schema: S, answer: unknown): z.output<S> => {
  const parsed = schema.safeParse(answer);
  if (parsed.success) return parsed.data;
  const translated = schema.safeParse(withCurrentResponseNames(answer));
  if (translated.success) return translated.data;
  throw new AppError('RECORD_UNREADABLE', {
    message: "this version of the CLI cannot parse the replica's response",
    cause: parsed.error,
    hint: 'Use the same version of the CLI as the replicas. Run "quorate cluster member list" to see their versions.',
  });
};

/** What can be done about it from a command line. */
const explain = (error: AppError): AppError => {
  if (isOutcomeUnknown(error)) return toOutcomeUnknown(error);
  const hint = HINTS[String(error.data.reason)];
  if (hint === undefined) return error;
  return new AppError('DAEMON_UNREACHABLE', { message: error.message, cause: error.cause, hint, data: error.data });
};

const HINTS: Readonly<Record<string, string>> = {
  tls: 'The TLS certificate of the endpoint is not trusted. Specify the cluster CA with --ca-fingerprint or --ca-file. To print the fingerprint, run "quorated ca fingerprint" on a replica.',
  'not-quorate': 'Use the API port of a replica. The default is 8080. Ports 8443 and 2379 are for internal traffic.',
};
