import { join } from 'node:path';
import type { RejoinTicket } from '@quorate/core/join/rejoin';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import { newJoinerState, writeJoinerState } from './joiner-state';
import { currentOverrides, readPushedJoin, writePushedJoin } from './pushed-join';

/** `name` is the member name that the host keeps in the cluster. `formerName` is the configured `etcd.name`. */
type RejoiningHost = {
  readonly dataDir: string;
  readonly name: string;
  readonly formerName: string;
  readonly nowMs: number;
};

/**
 * Saves a rejoin ticket from the cluster as a pending pushed join. From then on, every start of this host resumes that
 * join, which sets the host's current data aside.
 */
export const saveRejoinTicket = async (
  { dataDir, name, formerName, nowMs }: RejoiningHost,
  { token, tokenId, cpUrls, caFingerprint }: RejoinTicket,
): Promise<void> => {
  const tokenPath = join(dataDir, 'cluster-join-token');
  await writeFileAtomic(tokenPath, `${token}\n`);
  await writeJoinerState(dataDir, newJoinerState(name, true));
  const before = currentOverrides(await readPushedJoin(dataDir));
  const request = {
    v: 1 as const,
    phase: 'pending' as const,
    isRejoin: true,
    tokenId,
    tokenPath,
    cpUrls: [...cpUrls],
    caFingerprint,
    name,
  };
  await writePushedJoin(dataDir, {
    ...request,
    formerName,
    clusterToken: null,
    vms: before?.vms,
    before,
    requestedAtMs: nowMs,
    endedAtMs: null,
    error: null,
    lines: [],
  });
};
