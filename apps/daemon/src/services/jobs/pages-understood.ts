/** Whether every replica can read pages. One that has not been heard since this process began is judged by what it stored when it last ran. */
import type { Member } from '@quorate/core/cluster/member';
import { without } from '@quorate/core/versions/features';

type UnderstoodDeps = {
  readonly members: () => readonly Pick<Member, 'quorateVersion'>[];
  readonly storedVersions: () => Promise<readonly (string | null)[]>;
  readonly nowMs: () => number;
};

const READ_EVERY_MS = 2_000;

const haveAll = (versions: readonly (string | null)[]): boolean =>
  without(
    'job-pages',
    versions.map((version) => ({ version })),
  ).length === 0;

/** False while it is not known. Reads only while somebody is not heard, and somebody asks. */
export const createPagesUnderstood = ({ members, storedVersions, nowMs }: UnderstoodDeps): (() => boolean) => {
  let [isStoredSo, readAtMs] = [false, Number.NEGATIVE_INFINITY];
  return () => {
    const versions = members().map(({ quorateVersion }) => quorateVersion);
    const heard = versions.filter((version) => version !== null);
    if (heard.length === 0 || !haveAll(heard)) return false;
    if (heard.length === versions.length) return true;
    if (nowMs() - readAtMs >= READ_EVERY_MS) {
      readAtMs = nowMs();
      void storedVersions().then(
        (stored) => {
          isStoredSo = haveAll(stored);
        },
        // What was read before holds until the next time.
        () => undefined,
      );
    }
    return isStoredSo;
  };
};
