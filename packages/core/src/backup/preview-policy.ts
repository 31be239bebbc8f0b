/** What other rules would do to the snapshots that there are, and when the next one would come: shown before they hold. Pure; decides as the replicas do. */

import type { BackupState } from './catalogue';
import { heldOn } from './held';
import { type CatalogueEntry, type CatalogueView, mergeCopies } from './merge-copies';
import { planOffSitePrune, sharedRetention } from './off-site';
import { type BackupSurroundings, planBackup } from './plan-backup';
import { planPrune } from './retention';

export type PolicyPreview = {
  /** Oldest first. `isLast`: no copy of it would be left anywhere. */
  readonly removed: readonly { readonly name: string; readonly from: readonly string[]; readonly isLast: boolean }[];
  /** Soonest first; one for the cluster, or one of each replica. Empty: none would be taken. */
  readonly next: readonly { readonly replica: string; readonly atMs: number }[];
};

type Around = Pick<BackupSurroundings, 'nowMs' | 'replicas'> & {
  /** Of all replicas that have told, with the policy that would hold there. */
  readonly states: readonly BackupState[];
  readonly entries: readonly CatalogueEntry[];
  readonly view: CatalogueView;
};

export const previewPolicy = (around: Around): PolicyPreview => ({ removed: removedBy(around), next: nextOf(around) });

const removedBy = ({ nowMs, states, entries, view }: Around): PolicyPreview['removed'] => {
  const snapshots = mergeCopies(entries, view);
  const onDisks = states.flatMap(({ replica, policy }) => {
    const own = entries
      .filter((entry) => entry.replica === replica)
      .map(({ record }) => ({ name: record.manifest.name, record }));
    const names = own.map(({ name }) => name);
    return policy.dir === ''
      ? []
      : planPrune(names, policy.retention, { nowMs, held: heldOn(own, { ...view, nowMs }) }).map((name) => ({
          name,
          place: replica,
        }));
  });
  const places = new Set(states.flatMap(({ offSite }) => (offSite === undefined ? [] : [offSite.place])));
  const offSite = [...places].flatMap((place) =>
    planOffSitePrune(snapshots, { place, retention: sharedRetention(place, states), nowMs }).map((name) => ({
      name,
      place,
    })),
  );
  const gone = [...onDisks, ...offSite];
  return [...new Set(gone.map(({ name }) => name))].toSorted().map((name) => {
    const from = gone.flatMap((one) => (one.name === name ? [one.place] : []));
    return { name, from, isLast: entries.filter(({ record }) => record.manifest.name === name).length <= from.length };
  });
};

const nextOf = ({ nowMs, states, entries, view, replicas }: Around): PolicyPreview['next'] => {
  const ofNow = entries.filter(
    ({ record: { manifest } }) =>
      manifest.cluster?.clusterId === view.clusterId && manifest.cluster.generation === view.generation,
  );
  return states
    .filter(({ replica, policy }) => policy.enabled && view.isReachable(replica))
    .flatMap((own) => {
      const counted = ofNow.filter(({ replica }) => !own.policy.each || replica === own.replica);
      const takenAtMs = [
        ...counted.map(({ record }) => record.currentAtMs),
        ...(own.lastSuccessAtMs === null ? [] : [own.lastSuccessAtMs]),
      ];
      const { nextAtMs } = planBackup({ nowMs, own, states, replicas, takenAtMs, sinceMs: nowMs });
      return nextAtMs === null ? [] : [{ replica: own.replica, atMs: Math.max(nowMs, nextAtMs) }];
    })
    .toSorted((one, other) => one.atMs - other.atMs || (one.replica < other.replica ? -1 : 1));
};
