/**
 * The messages of the API's WebSocket, each of which is one JSON text. See "The WebSocket" in
 * apps/daemon/src/api/DESIGN.md. This file must not import zod, because the dashboard's first bundle contains it.
 */
import type { Problem } from '../errors/problem';

export const SOCKET_PATH = '/trpc/socket';
/** The bounds of a live query's `refreshMs`. */
export const REFRESH_MS = { min: 1_000, max: 300_000 } as const;
/** The limits of one connection: its open requests, the streams among them, and the input of one call. */
export const SOCKET_LIMITS = { requests: 512, streams: 128, inputBytes: 2 * 2 ** 20 } as const;

/**
 * A query or mutation. Its input follows as a second line of JSON, which the replica parses only for an authorized
 * caller. `key` and `releasedKeys` have the format of the headers `Idempotency-Key` and `Quorate-Release-Keys`.
 */
type Call = {
  readonly type: 'query' | 'mutation';
  readonly key?: string | undefined;
  readonly releasedKeys?: string | undefined;
};
type Stream = { readonly input?: unknown } & (
  | { readonly type: 'subscription' }
  /** `refreshMs` is the longest time for which the replica may miss a change that is not stored in etcd. */
  | { readonly type: 'live-query'; readonly refreshMs: number }
);
/** `path` is the procedure, such as "vms.list". */
type Target = { readonly path: string; readonly token: string; readonly project?: string | undefined };
export type SocketCall = Target & Call;
export type SocketStream = Target & Stream;

/** The `id` of a request must be greater than that of the previous request. */
export type ClientMessage = { readonly id: number } & (SocketCall | SocketStream | { readonly type: 'stop' });

/** The result of a query, or the code of its error. */
export type LiveResult = { readonly data: unknown } | { readonly errorCode: string };

/** `result`, `error` and `end` close the ID. */
export type SocketResponse = { readonly id: number } & (
  | { readonly type: 'open' | 'end' }
  | { readonly type: 'result'; readonly data?: unknown }
  | { readonly type: 'event'; readonly data: unknown; readonly eventId?: string | undefined }
  | { readonly type: 'error'; readonly problem: Problem }
);

/** `pulse` shows that the replica is alive. After `closing`, the replica starts no request after `lastId`. */
export type ServerMessage =
  SocketResponse | { readonly type: 'pulse' } | { readonly type: 'closing'; readonly lastId: number };
