/**
 * The tRPC instance: context, what a procedure declares about itself, and how an error leaves.
 * Nothing of HTTP is known here; `api/http-server.ts`, `api/rest` and `api/admin-socket.ts` bring their own context.
 */
import type { AccessRule, Scope } from '@quorate/core/access/role';
import type { AppError } from '@quorate/core/errors/app-error';
import { initTRPC } from '@trpc/server';
import type { z } from 'zod';
import type { Actor } from './actor';
import type { ApiServices } from './services';
import { problemOf } from './trpc-error';

/** The cookie that proves a session to its own origin. */
export type SessionCookie = {
  /** Whose session it is; null without a valid one, and for requests that another origin caused. */
  readonly actor: () => Actor | null;
  /** Takes effect when the call succeeds. */
  readonly set: (secret: string, maxAgeSeconds: number) => void;
  readonly clear: () => void;
};

/** What every procedure finds. Built by the edge that received the call. */
export type ApiContext = {
  /** Null until the replica serves: procedures then answer STARTING. */
  readonly services: ApiServices | null;
  /** Null when the caller showed no valid credentials. */
  readonly actor: Actor | null;
  /** Why the credentials that were shown are not valid, where that may be said: SESSION_EXPIRED, RATE_LIMITED; null: for no reason given. */
  readonly refusal: AppError | null;
  /** Asks again, during a long answer, whether the caller still is who it was; the reason when not. */
  readonly recheck: () => AppError | null;
  readonly cookie: SessionCookie;
  /** True on the admin socket. */
  readonly isLocal: boolean;
  /** True where it came in at the address of the cluster. */
  readonly isAtClusterAddress?: boolean;
  /** What the caller reached this listener by: "https://n1.example:8080", or below the path of a proxy, "https://example.net/quorate". */
  readonly ownAddress: string;
  /** Of the page that calls, as its browser says. */
  readonly pageOrigin?: string | undefined;
  /** Its User-Agent; empty without one. */
  readonly agent: string;
  readonly requestId: string;
  /** From the header Idempotency-Key: see `platform/rpc/procedures.ts`. */
  readonly idempotencyKey: string | null;
  /** Remote address, or "admin-socket". */
  readonly from: string;
  /** Aborts when the listener closes: ends event streams. */
  readonly closing: AbortSignal;
};

/** How a procedure appears over REST; read by the bridge and by the OpenAPI document. Subscriptions become event streams. */
export type RestMeta = {
  readonly method: 'GET' | 'POST' | 'PUT' | 'PATCH' | 'DELETE';
  /** OpenAPI style: /v1/cluster/members/{id}. */
  readonly path: `/v1/${string}`;
  /** The name in braces at its end may hold slashes. */
  readonly endsWithPath?: true;
  /** Other paths of the very same call, with the same names in braces. */
  readonly aliases?: readonly `/v1/${string}`[];
  /** Largest body of a request, over tRPC too, where 64 KiB are too few. */
  readonly bodyLimitBytes?: number;
  /** Of a successful answer. */
  readonly status: 200 | 201 | 202 | 204;
  /** One sentence, imperative. */
  readonly summary: string;
  readonly tag: RestTag;
  /** Of a subscription: what each event holds. */
  readonly events?: z.ZodType;
};

/** The nouns that the documents group calls by, and the scope that an API token needs for each; null: no scope narrows it. */
export const restTags = {
  session: null,
  account: null,
  access: 'access',
  cluster: 'cluster',
  'join tokens': 'join-tokens',
  events: 'events',
  alerts: 'cluster',
  audit: 'audit',
  certificates: 'certificates',
  settings: 'settings',
  jobs: 'jobs',
  backups: 'backups',
  kv: 'kv',
  files: 'files',
  nodes: 'vms',
  'storage pools': 'vms',
  images: 'vms',
  networks: 'vms',
  vms: 'vms',
  diagnostics: 'cluster',
} as const satisfies Record<string, Scope | null>;
type RestTag = keyof typeof restTags;

/** What a procedure declares. Those of `procedures.ts` bring `access`; everything else is said by the procedure itself. */
export type ProcedureMeta = {
  /** Absent only together with `localOnly`. */
  readonly rest?: RestMeta;
  /** Who may call it. */
  readonly access?: AccessRule;
  /** What an API token with scopes must be scoped for; that of the tag when absent. */
  readonly scope?: Scope;
  /** Served on the admin socket alone. */
  readonly localOnly?: boolean;
  /** The session cookie is proof enough, from the own origin: only what ends or renews that very session. */
  readonly acceptsCookie?: boolean;
  /**
   * Of a mutation. `once` (default): in the audit log, and repeated with its first answer. `audit-only`: in the audit log; its answer is never
   * kept. `never`: changes nothing that matters to anybody else.
   */
  readonly record?: 'once' | 'audit-only' | 'never';
  /**
   * Of a mutation: all that it changes is one transaction, which it hands to `once.together` where that is given, and whose first write is a record
   * that nobody else writes alike. Then audit entry and answer are part of it, and the call costs one commit instead of three. It may run a second
   * time, when that commit finds something changed.
   */
  readonly isOneWrite?: true;
  /** Of a mutation: the writes that it counts as in the window of writes (`procedures.ts`), by its input; 1 when absent, 0: it may wait for long, and does not count. */
  readonly writes?: (rawInput: unknown) => number;
};

/** Milliseconds between the comments that keep an event stream alive through proxies, and after which a client thinks it dead. */
export const SSE_PING_MS = 10_000;
const SSE_CLIENT = { reconnectAfterInactivityMs: 25_000 };

/** Creates a tRPC instance whose subscriptions send a ping after `pingMs` milliseconds without an event. */
export const createTrpc = (pingMs: number) =>
  initTRPC
    .context<ApiContext>()
    .meta<ProcedureMeta>()
    .create({
      isDev: false,
      sse: { ping: { enabled: true, intervalMs: pingMs }, client: SSE_CLIENT },
      // `data.problem` is the same body that REST returns, with the code, hint, data and request ID.
      errorFormatter: ({ shape, error, ctx }) => ({
        ...shape,
        data: { ...shape.data, problem: problemOf(error, ctx?.requestId ?? '') },
      }),
    });

export const t = createTrpc(SSE_PING_MS);
