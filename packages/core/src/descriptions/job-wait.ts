import type { Job } from '../api/jobs';
import { isUp, type Member } from '../cluster/member';
import { isBuiltInKind } from '../jobs/job-class';

/**
 * Describes the replica or external worker that a queued job is waiting for. Returns null if the job is not queued or
 * needs no worker that could be missing.
 *
 * @param hasWorker - Returns whether an external worker for the kind is connected.
 */
export const describeJobWait = (
  { phase, kind, replica }: Pick<Job, 'phase' | 'kind' | 'replica'>,
  members: readonly Pick<Member, 'name' | 'phase'>[],
  hasWorker: (kind: string) => boolean = () => true,
): string | null => {
  if (phase !== 'queued') return null;
  if (!isBuiltInKind(kind))
    return `an external worker for ${kind} jobs${hasWorker(kind) ? '' : ' (none is connected)'}`;
  if (replica === null) return null;
  const member = members.find(({ name }) => name === replica);
  if (member === undefined) return `${replica}, which is not a member of this cluster`;
  return isUp(member) ? null : `${replica}, which is unreachable`;
};
