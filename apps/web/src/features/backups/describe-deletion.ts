/** What the dialog says before a snapshot is deleted, and what must be typed. Pure. */
import type { Snapshot } from '@quorate/core/api/backups';
import { planDeletion } from '@quorate/core/backup/plan-deletion';
import { formatList, formatPlural } from '../../lib/format';

export type DeletionWords = {
  readonly consequences: readonly string[];
  /** What has to be typed: a word, or for the newest verified one its whole name. */
  readonly word: string;
  /** The server refuses without, where the last proven way back would go. */
  readonly force: boolean;
};

/** `known`: every snapshot, newest first; this one is among them, or is added. */
export const describeDeletion = (snapshot: Snapshot, known: readonly Snapshot[], nowMs: number): DeletionWords => {
  const all = known.some(({ name }) => name === snapshot.name) ? known : [snapshot, ...known];
  const { from, refusal } = planDeletion(all, { name: snapshot.name, replica: null, nowMs });
  const left = all.filter(
    ({ name, state, isOfThisCluster }) => name !== snapshot.name && state === 'verified' && isOfThisCluster,
  );
  const away = snapshot.copies.filter(({ isReachable }) => !isReachable).map(({ replica }) => replica);
  const force = refusal !== null;
  return {
    consequences: [
      `The backup file and its manifest will be permanently deleted from ${formatList(from)}.`,
      ...(away.length === 0
        ? []
        : [
            `${formatList(away)} ${away.length === 1 ? 'is offline. Its copy will be deleted when it reconnects.' : 'are offline. Their copies will be deleted when they reconnect.'}`,
          ]),
      ...(force ? ['This is the latest verified backup.'] : []),
      left[0] === undefined
        ? 'No verified backups will remain.'
        : `${formatPlural(left.length, 'verified backup')} will remain. The latest is ${left[0].name}.`,
    ],
    word: force ? snapshot.name : 'delete',
    force,
  };
};
