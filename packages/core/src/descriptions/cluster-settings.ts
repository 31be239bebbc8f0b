/** Describes the state of the cluster settings in the same words for the CLI and the dashboard. */
import type { ClusterSettings } from '../api/cluster-settings';
import { formatDuration } from '../text/duration';

/** Returns one sentence for each reason why the stored settings are not in effect everywhere. Overrides are omitted. */
export const listSettingsNotes = ({ replicas, nodeLease }: ClusterSettings): string[] => {
  const { configuredMs, grantedMs, longestMs } = nodeLease;
  const pending = replicas.filter(({ isCurrent }) => !isCurrent).map(({ name }) => name);
  const notes = replicas.flatMap(({ name, problems }) =>
    problems.map(({ key, reason }) => `Host ${name} cannot apply ${key}: ${reason}.`),
  );
  if (pending.length > 0) notes.push(`These hosts have not received the last change yet: ${pending.join(', ')}.`);
  if (grantedMs < configuredMs)
    notes.push(
      `The HA failover delay stays at ${formatDuration(grantedMs)} until every host has stored the longer one.`,
    );
  if (longestMs > configuredMs)
    notes.push(`A failover waits ${formatDuration(longestMs)} as long as a host may still use that delay.`);
  return notes;
};
