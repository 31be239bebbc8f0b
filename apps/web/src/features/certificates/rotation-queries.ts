import type { Trpc } from '../../lib/api-context';

/** The status is polled often during a rotation, and occasionally otherwise, because another user may start one. */
const POLL_MS = { busy: 1_000, idle: 30_000 } as const;
const getPollInterval = (rotation: { readonly now: string | null } | null | undefined): number =>
  rotation?.now ? POLL_MS.busy : POLL_MS.idle;

/** Polls the status of the most recent CA rotation. */
export const caRotationQuery = (trpc: Trpc) =>
  trpc.ca.rotation.queryOptions(undefined, {
    refetchInterval: ({ state }) => getPollInterval(state.data?.rotation),
  });

/** Polls the status of the most recent cluster key rotation. */
export const keyRotationQuery = (trpc: Trpc) =>
  trpc.clusterKey.rotation.queryOptions(undefined, {
    refetchInterval: ({ state }) => getPollInterval(state.data?.rotation),
  });
