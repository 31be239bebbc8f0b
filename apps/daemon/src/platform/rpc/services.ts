/** The services that procedures find in `ctx.services`. Every method throws AppError only. */
import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { AppError } from '@quorate/core/errors/app-error';
import type { AuditRoom } from '../audit/service';
import type { WriteWindow } from '../backpressure/write-window';
import type { OnceRoom } from '../idempotency/service';
import type { Fence } from '../store/held-key';

/**
 * Each feature adds its own entry in its router file:
 *
 * ```ts
 * declare module '../../../platform/rpc/services' {
 *   interface ApiServices {
 *     readonly kv: KvService;
 *   }
 * }
 * ```
 */
export interface ApiServices extends MiddlewareHooks {
  /** The maximum age of a read from this replica alone, in milliseconds, or null if it is unknown. */
  readonly maxAgeMs: () => number | null;
  readonly mutations: MutationsPort;
  /** Limits the writes that callers may have waiting at this replica. */
  readonly writes: Pick<WriteWindow, 'enter'>;
}

/** What the RPC middleware needs from modules. The owning feature declares the same entry with its full type. */
interface MiddlewareHooks {
  readonly active: { readonly fence: () => Fence; readonly requireActive: () => Promise<void> };
  readonly authenticate: {
    readonly accessTokenMs: number;
    readonly changes: (signal: AbortSignal) => AsyncIterable<unknown>;
  };
  readonly cluster: { readonly status: () => ClusterStatus };
  readonly database: { readonly untilRoom: (signal: AbortSignal) => Promise<boolean> };
  readonly session: { readonly options: () => { readonly needsSetup: boolean } };
}

/** Every change happens once, and is written down. */
export type MutationsPort = Pick<OnceRoom, 'run'> &
  Pick<AuditRoom, 'auditText' | 'refused'> & {
    /** Why no change can be taken in for a moment; null, or absent: they can. */
    readonly refusal?: () => AppError | null;
  };
