import { join } from 'node:path';
import type { RejoinTicket } from '@quorate/core/join/rejoin';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import { newJoinerState, writeJoinerState } from './joiner-state';
import { adoptedBy, readPushedJoin, writePushedJoin } from './pushed-join';

/** `name`: that it had in the cluster, and has again; `formerName`: etcd.name as the configuration has it. */
type Host = { readonly dataDir: string; readonly name: string; readonly formerName: string; readonly nowMs: number };

/** This host joins again with a ticket that the cluster gave it: its data are set aside then. From here on every start of it goes on with that join. */
export const takeTicket = async (
  { dataDir, name, formerName, nowMs }: Host,
  { token, tokenId, cpUrls, caFingerprint }: RejoinTicket,
): Promise<void> => {
  const tokenPath = join(dataDir, 'cluster-join-token');
  await writeFileAtomic(tokenPath, `${token}\n`);
  await writeJoinerState(dataDir, newJoinerState(name, true));
  const before = adoptedBy(await readPushedJoin(dataDir));
  const asked = {
    v: 1 as const,
    phase: 'pending' as const,
    tokenId,
    tokenPath,
    cpUrls: [...cpUrls],
    caFingerprint,
    name,
  };
  await writePushedJoin(dataDir, {
    ...asked,
    formerName,
    clusterToken: null,
    before,
    askedAtMs: nowMs,
    endedAtMs: null,
    error: null,
    lines: [],
  });
};
