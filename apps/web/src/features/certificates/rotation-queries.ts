import type { Trpc } from '../../lib/api-context';

/** While something goes on, and while nothing does: somebody else may begin. */
const POLL_MS = { busy: 1_000, idle: 30_000 } as const;
const pollOf = (rotation: { readonly now: string | null } | null | undefined): number =>
  rotation?.now ? POLL_MS.busy : POLL_MS.idle;

export const caRotationQuery = (trpc: Trpc) =>
  trpc.ca.rotation.queryOptions(undefined, {
    refetchInterval: ({ state }) => pollOf(state.data?.rotation),
  });

export const keyRotationQuery = (trpc: Trpc) =>
  trpc.clusterKey.rotation.queryOptions(undefined, {
    refetchInterval: ({ state }) => pollOf(state.data?.rotation),
  });
