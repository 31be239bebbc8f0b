import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createRootNamespace, findSkipReason } from '@quorate/network/testing/namespaces';
import { describe, it, onTestFinished } from 'vitest';
import { checkPingContract } from './ping';

const MATCHES = { all: '', half: 'numgen random mod 2 == 0', large: 'meta length > 1499' };

describe.skipIf(findSkipReason() !== null)('the real ping', { tags: ['extended'] }, () => {
  it('keeps its contract', async () => {
    const root = await createRootNamespace();
    onTestFinished(root.stop);
    const target = await root.createChild();
    await root.sh(`ip link add eth0 type veth peer eth0 netns ${target.pid}`);
    await root.sh('ip address add 10.0.0.1/24 dev eth0; ip link set eth0 up');
    await target.sh('ip address add 10.0.0.2/24 dev eth0; ip link set eth0 up');
    // This `setpriv` enters the namespace without a fork, so that signals reach `ping`.
    const directory = await mkdtemp(join(tmpdir(), 'quorate-contract-'));
    onTestFinished(() => rm(directory, { recursive: true, force: true }));
    const script = `#!/bin/sh\nPATH=/usr/bin:/bin exec ${root.enterNetwork.join(' ')} setpriv "$@"\n`;
    await writeFile(join(directory, 'setpriv'), script, { mode: 0o755 });

    await checkPingContract({
      searchPath: directory,
      address: '10.0.0.2',
      drop: async (packets) => {
        const chain = `chain input { type filter hook input priority 0; ${MATCHES[packets]} drop; }`;
        await target.sh(`nft 'table ip fault { ${chain}; }'`);
        return () => target.sh('nft flush ruleset');
      },
    });
  });
});
