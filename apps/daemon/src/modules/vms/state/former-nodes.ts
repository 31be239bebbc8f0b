/** Tracks which nodes have certainly given up a VM. Pure. See "Former nodes" in DESIGN.md. */
import type { Clock } from '@quorate/kit/clock';
import type { VmRecord } from '../../resources/definitions/vm';

/** A record or a signed copy. */
export type Placement = Pick<VmRecord, 'node' | 'spec' | 'placedAtMs' | 'placedIn' | 'formerNodes'>;
type FormerNodes = NonNullable<VmRecord['formerNodes']>;

const MAX_FORMER_NODES = 64;

/** Returns the fields for a write that starts a task or a change, and thereby decides that the VM is on its node. */
export const renewPlacement = (
  { clock, generation }: { readonly clock: Pick<Clock, 'now'>; readonly generation: number },
  { placedAtMs = 0, placedIn = 1, formerNodes = [] }: VmRecord,
) => ({
  provisional: undefined,
  placedAtMs: Math.max(Math.floor(clock.now()), placedAtMs + 1, ...formerNodes.map((entry) => entry.placedAtMs + 1)),
  placedIn: Math.max(generation, placedIn),
});

/** Keeps the latest entry of each node. */
const keepLatest = (entries: FormerNodes): FormerNodes =>
  entries
    .toSorted((a, b) => b.placedAtMs - a.placedAtMs)
    .filter(({ node }, index, all) => all.findIndex((other) => other.node === node) === index)
    .slice(0, MAX_FORMER_NODES);

/** Records that the target of a migration has taken the VM over from the node `from`. */
export const withMigrationSource = (record: VmRecord, from: string): VmRecord => {
  if (from === record.node) return record;
  const entry = { node: from, placedAtMs: record.placedAtMs ?? 0, placedIn: record.placedIn };
  return { ...record, confirmedOn: undefined, formerNodes: keepLatest([entry, ...(record.formerNodes ?? [])]) };
};

/** Assigns an HA VM to `node`. The write must require that the VM has no claim, and must renew the placement. */
export const withFailoverNode = (record: VmRecord, node: string): VmRecord => {
  if (node === record.node) return record;
  const entry = { node: record.node, placedAtMs: record.placedAtMs ?? 0, placedIn: record.placedIn, isFailover: true };
  const formerNodes = keepLatest([entry, ...(record.formerNodes ?? [])]);
  return { ...record, node, confirmedOn: undefined, formerNodes };
};

/** Returns the former nodes of a record that follows `copy`. The record must not forget any, or it could move back. */
export const mergeFormerNodes = (record: Placement, copy: Placement): VmRecord['formerNodes'] =>
  record.formerNodes === undefined || record.spec.createdAt !== copy.spec.createdAt
    ? copy.formerNodes
    : keepLatest([...(copy.formerNodes ?? []), ...record.formerNodes]);

/** Returns the later placement of a record and of the copy on its node. The record will replace that copy. */
export const keepLaterPlacement = (record: Placement, own: Placement | undefined) =>
  own === undefined || own.spec.createdAt !== record.spec.createdAt
    ? {}
    : {
        placedAtMs: Math.max(record.placedAtMs ?? 0, own.placedAtMs ?? 0),
        placedIn: Math.max(record.placedIn ?? 1, own.placedIn ?? 1),
      };

/** Remembers the placement of a record that is being confirmed or adopted. */
export const withConfirmedPlacement = (
  record: VmRecord,
  { wasReported }: { readonly wasReported: boolean },
): VmRecord => {
  const { node, spec, generation, placedAtMs, placedIn, provisional } = record;
  const placement = { node, project: spec.project, generation, placedAtMs, placedIn };
  return { ...record, confirmedOn: { ...placement, wasReported, hasNewerMetadata: provisional?.hasNewerMetadata } };
};

/**
 * Removes the failovers from a copy of an abandoned generation. That generation found no claim in its own data, but the
 * node may have renewed its claim with this generation all the time.
 */
export const withoutAbandonedFailovers = <T extends Placement & { readonly generation: number }>(
  copy: T,
  { generation, generationSinceMs }: { readonly generation: number; readonly generationSinceMs: number | null },
): T => {
  // A cluster that is rebuilt from an old backup can also have a lower number, but it starts after the copy was placed.
  const isAbandoned = copy.generation > generation && (copy.placedAtMs ?? 0) >= (generationSinceMs ?? 0);
  return isAbandoned ? { ...copy, formerNodes: copy.formerNodes?.filter((entry) => !entry.isFailover) } : copy;
};

/** Returns true if `evidence` shows that the VM has left the node of `placement` since, and cannot be running there. */
export const hasEnded = ({ node, spec, placedAtMs = 0, placedIn = 1 }: Placement, evidence: Placement): boolean => {
  const entry = evidence.formerNodes?.find((former) => former.node === node);
  // A VM that was restored from a backup or adopted by an administrator has the same ID, but another history.
  if (entry === undefined || spec.createdAt !== evidence.spec.createdAt) return false;
  // The clock of a later generation can be behind.
  if (placedIn > (entry.placedIn ?? 1)) return false;
  // An expired claim says nothing about a process that needs no claim.
  return placedAtMs <= entry.placedAtMs && (spec.ha || !entry.isFailover);
};
