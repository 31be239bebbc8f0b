/** Tests the firewall on this host's kernel, with two real network services. */
import { spawnSync } from 'node:child_process';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { findSkipReason } from '../testing/namespaces';
import { startTestNetwork, type TestNetwork } from '../testing/test-network';
import { FIREWALL_CHECKS } from './testing/checks';
import { type FirewallFixture, setUpFirewall } from './testing/fixture';

const skipReason = spawnSync('python3', ['--version']).status === 0 ? findSkipReason() : 'python3 is missing';
if (skipReason !== null) process.stderr.write(`skipped: the firewall tests cannot run, because ${skipReason}\n`);
/** The number of checks that `npm test` runs. */
const BASIC_CHECKS = 2;

describe.runIf(skipReason === null)('the firewall', () => {
  let network: TestNetwork;
  let fixture: FirewallFixture;
  beforeAll(async () => {
    network = await startTestNetwork({ hostCount: 2 });
    fixture = await setUpFirewall(network);
  }, 180_000);
  afterAll(() => network?.stop());

  for (const [index, [title, check]] of Object.entries(FIREWALL_CHECKS).entries())
    it(title, { tags: index < BASIC_CHECKS ? [] : ['extended'] }, () => check(fixture));
});
