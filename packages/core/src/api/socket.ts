/**
 * The messages of the API's WebSocket, each of which is one JSON text. See "The WebSocket" in
 * apps/daemon/src/api/DESIGN.md. This file must not import zod, because the dashboard's first bundle contains it.
 */
import type { Problem } from '../errors/problem';

export const SOCKET_PATH = '/trpc/socket';
/** The bounds of a live query's `refreshMs`. */
export const REFRESH_MS = { min: 1_000, max: 300_000 } as const;

/** Opens a subscription or a live query. `id` must differ from those that are open. */
export type SocketRequest = {
  readonly id: number;
  /** The procedure, such as "vms.list". */
  readonly path: string;
  readonly input?: unknown;
  readonly token: string;
  readonly project?: string | undefined;
} & (
  | { readonly type: 'subscription' }
  /** `refreshMs` is the longest time for which the replica may miss a change that is not stored in etcd. */
  | { readonly type: 'live-query'; readonly refreshMs: number }
);

export type ClientMessage = SocketRequest | { readonly type: 'stop'; readonly id: number };

/** The result of a query, or the code of its error. */
export type LiveResult = { readonly data: unknown } | { readonly errorCode: string };

/** `error` and `end` close the ID. `pulse` shows that the replica is alive. */
export type ServerMessage =
  | { readonly type: 'pulse' }
  | { readonly type: 'open' | 'end'; readonly id: number }
  | { readonly type: 'event'; readonly id: number; readonly data: unknown; readonly eventId?: string | undefined }
  | { readonly type: 'error'; readonly id: number; readonly problem: Problem };
