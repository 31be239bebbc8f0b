// Deliberate bugs in safety checks, each with the test file that must catch it. `npm run test:mutations` applies them
// while the code is loaded, so no file changes.
import { join } from 'node:path';
import { root } from './paths.mjs';

const VMS = 'apps/daemon/src/modules/vms';
const OPERATIONS = 'apps/daemon/src/platform/operations';
const DISKS = 'packages/host/src/service/disks';
const FAILOVER_TEST = `${VMS}/ha/failover.int.test.ts`;
const ONLY_CEPH_HEARS =
  'a host that reaches only Ceph loses its guests after 30 seconds, except those that cannot move';
const ceph = {
  file: 'packages/host/src/service/ceph/changes.ts',
  test: 'packages/host/src/service/ceph/changes.test.ts',
};
const FENCING = 'apps/daemon/src/modules/hosts/fencing';
const fencing = { file: 'packages/core/src/hosts/fencing.ts', test: 'packages/core/src/hosts/fencing.test.ts' };
const powerCycle = { file: `${FENCING}/definition.ts`, test: `${FENCING}/definition.test.ts` };
const confirmation = {
  file: `${VMS}/ha-suspension/operations.ts`,
  test: `${VMS}/ha-suspension/suspension.int.test.ts`,
};
const procedures = {
  file: 'apps/daemon/src/platform/rpc/procedures.ts',
  test: 'apps/daemon/src/api/http-server-access.int.test.ts',
};

export const mutations = {
  'deadline-after-lease': {
    file: 'packages/core/src/vms/claims.ts',
    original: 'ttlMs - Math.max(2_000, ttlMs / 6)',
    replacement: 'ttlMs + 2_000',
    test: 'packages/core/src/vms/claims.test.ts',
  },
  'failover-despite-old-writer': {
    file: `${VMS}/ha/restart-vms.ts`,
    original: 'if (oldWriter !== null) {',
    replacement: 'if (false) {',
    test: FAILOVER_TEST,
  },
  'bmc-of-other-hardware': {
    file: 'apps/daemon/src/modules/hosts/bmc/identify.ts',
    original: '!system.hardwareIds.includes(hardwareId)',
    replacement: 'false',
    test: 'apps/daemon/src/modules/hosts/bmc/identify.test.ts',
  },
  'takeover-while-confirmed': {
    file: `${VMS}/ha/arbitration.ts`,
    original: 'remainingMs <= 0 && silentForMs >= 0',
    replacement: 'true',
    scenario: ONLY_CEPH_HEARS,
  },
  'takeover-without-wait': {
    file: `${VMS}/ha/arbitration.ts`,
    original: 'clock.monotonic() < waitsUntilMs',
    replacement: 'false',
    scenario: ONLY_CEPH_HEARS,
  },
  'no-time-to-reconnect': {
    file: `${VMS}/ha/reconnect-wait.ts`,
    original: 'isWaiting() && !outage.responded.has(node)',
    replacement: 'false',
    scenario:
      'the same guests in Ceph continue after all switches were down, although the hosts return 20 seconds apart',
  },
  'fence-without-consent': { ...fencing, original: 'if (!view.isAutomatic)', replacement: 'if (false)' },
  'fence-live-node': { ...fencing, original: 'node.name === name && node.isAlive', replacement: 'false' },
  'fence-live-replica': { ...fencing, original: 'member.name === name && isUp(member)', replacement: 'false' },
  'fence-host-in-ceph': { ...fencing, original: 'ceph.runningHosts?.includes(name) === true', replacement: 'false' },
  'fence-pinged-host': { ...fencing, original: 'isTrustedNode(node) && getsReplies(node)', replacement: 'false' },
  'fence-claiming-host': { ...fencing, original: 'view.hasClaims || ', replacement: '' },
  'fence-without-ceph': { ...fencing, original: 'view.ceph?.runningHosts === null', replacement: 'false' },
  'fence-without-quorum': { ...fencing, original: 'if (lacksQuorumWithout(view))', replacement: 'if (false)' },
  'fence-on-hold': { ...fencing, original: 'if (view.isOnHold)', replacement: 'if (false)' },
  'fence-in-maintenance': { ...fencing, original: 'if (isInMaintenance(view))', replacement: 'if (false)' },
  'fence-during-reboot': { ...fencing, original: 'if (view.isShuttingDown)', replacement: 'if (false)' },
  'fence-during-operation': { ...fencing, original: 'if (isInOperation(view))', replacement: 'if (false)' },
  'fence-two-hosts': { ...fencing, original: 'isOnHost || kind === FENCING_KIND', replacement: 'isOnHost' },
  'fence-without-limit': { ...fencing, original: 'if (isRateLimited(view))', replacement: 'if (false)' },
  'fence-early': { ...fencing, original: 'atMs - sinceMs >= SILENCE_MS', replacement: 'true' },
  'fence-without-new-check': { ...powerCycle, original: 'if (blocker !== null)', replacement: 'if (false)' },
  'fence-by-former-leader': { ...powerCycle, original: "await save('waiting for the BMC');", replacement: '' },
  'fence-trusts-the-command': {
    ...powerCycle,
    original: '!wasOff && !(await confirmIfOff(name, signal))',
    replacement: 'false',
  },
  'power-on-before-takeover': { ...powerCycle, original: 'needsClaim(vm) && !vm.isStranded', replacement: 'false' },
  'power-on-never': { ...powerCycle, original: '!isWithin(TAKEOVER_MS, stepAtMs, clock.now())', replacement: 'false' },
  'off-without-query': {
    ...confirmation,
    original: 'if (!(await isOff())) return false;',
    replacement: 'await isOff();',
  },
  'off-for-later-claims': {
    ...confirmation,
    original: 'removeClaims(deps, claims, signal)',
    replacement: 'removeClaims(deps, await listClaims(deps, name, signal), signal)',
  },
  'off-for-later-pins': {
    ...confirmation,
    original: 'planConfirmation(deps, host, {',
    replacement: 'planConfirmation(deps, await readHost(deps, name, signal), {',
  },
  'fence-host-that-is-off': {
    file: `${FENCING}/service.ts`,
    original: 'isOff !== false || ',
    replacement: '',
    scenario: 'a BMC that says "off" replaces the confirmation, and a faulty BMC delays no failover',
  },
  'hung-monitor-stays': {
    file: 'packages/host/src/service/ceph/restarts.ts',
    original: 'const monitor = isHung() ?',
    replacement: 'const monitor = false ?',
    scenario: 'a hung system disk does not keep the other hosts from starting VMs',
  },
  'bypass-keeps-needed-disk': {
    file: 'packages/core/src/storage/bypass.ts',
    original: 'link !== null || lacksOtherDisk(state, current)',
    replacement: 'false',
    test: 'packages/core/src/storage/bypass.test.ts',
  },
  'operations-ignore-the-table': {
    file: `${OPERATIONS}/start.ts`,
    original: 'excludes(contender, other)',
    replacement: 'false',
    test: `${OPERATIONS}/service.int.test.ts`,
  },
  'operations-start-without-compare': {
    file: `${OPERATIONS}/start.ts`,
    original: '[keys.lastOperationStart, keys.restored]',
    replacement: '[]',
    test: `${OPERATIONS}/service.int.test.ts`,
  },
  'restored-operations-run': {
    file: `${OPERATIONS}/store.ts`,
    original: 'value.generation !== generation',
    replacement: 'false',
    test: `${OPERATIONS}/service.int.test.ts`,
  },
  'deadline-from-reply': {
    file: 'apps/agent/src/held-claim.ts',
    original: 'requestedAtMs + holdsMs',
    replacement: 'sinceBootMs() + holdsMs',
    test: 'apps/agent/src/claims.test.ts',
  },
  'claim-without-compare': {
    file: `${VMS}/leases/claims-store.ts`,
    original: '[isHeld ? absent(key) : unclaimed(id)]',
    replacement: '[]',
    test: FAILOVER_TEST,
  },
  'restart-ignores-claim': {
    file: `${VMS}/ha/restart-vms.ts`,
    original: 'claims.unclaimed(spec.id)',
    replacement: 'store.unchanged(spec.name, stored.modRevision)',
    test: FAILOVER_TEST,
  },
  'renews-foreign-claim': {
    file: `${VMS}/leases/node-lease.ts`,
    original: 'claim?.node !== node || claim.run !== run',
    replacement: '!claim',
    test: FAILOVER_TEST,
  },
  'no-wait-after-restore': {
    file: `${VMS}/leases/claims.ts`,
    original: 'clock.monotonic() - gateOpenedAtMs < longestMs',
    replacement: 'false',
    test: FAILOVER_TEST,
  },
  'node-accepts-old-token': {
    file: 'apps/agent/src/vms/managed-vm.ts',
    original: 'BigInt(fence) < BigInt(this.record.fence)',
    replacement: 'false',
    test: 'apps/agent/src/vms/managed-vm.test.ts',
  },
  'job-accepts-old-token': {
    file: 'apps/daemon/src/modules/jobs/external-workers/external-report.ts',
    original: 'found?.fence === report.fence',
    replacement: 'found',
    test: 'apps/daemon/src/modules/jobs/external-workers/sync.int.test.ts',
  },
  'blocklist-without-claim': {
    file: 'apps/agent/src/pools/rbd/fencing.ts',
    original: 'await confirm()',
    replacement: 'undefined',
    test: 'apps/agent/src/pools/rbd/fencing.test.ts',
  },
  'slow-voter-counts': {
    file: 'packages/core/src/cluster/quorum.ts',
    original: 'withSlowAsDown(members.map(toQuorumMember))',
    replacement: 'members.map(toQuorumMember)',
    test: 'packages/core/src/cluster/member-actions.test.ts',
  },
  'reboot-loses-quorum': {
    file: 'packages/core/src/hosts/safety.ts',
    original: 'voters.length - 1 < votesNeeded(voters.length)',
    replacement: 'voters.length < votesNeeded(voters.length)',
    test: 'packages/core/src/hosts/safety.test.ts',
  },
  'monitor-tie': { ...ceph, original: '<= others.length / 2', replacement: '< others.length / 2' },
  'ignores-ok-to-stop': {
    ...ceph,
    original: "askManager(runtime, { prefix: 'osd ok-to-stop', ids })",
    replacement: 'true',
  },
  'ignores-safe-to-destroy': {
    ...ceph,
    original: "if (!(await askManager(runtime, { prefix: 'osd safe-to-destroy'",
    replacement: "if (false && !(await askManager(runtime, { prefix: 'osd safe-to-destroy'",
  },
  'restored-retention': {
    file: 'packages/core/src/cluster-backups/snapshots/guard-retention.ts',
    original: 'previous.generation === requested.generation',
    replacement: 'true',
    test: 'packages/core/src/cluster-backups/snapshots/guard-retention.test.ts',
  },
  'ignores-minimum-days': {
    file: 'apps/daemon/src/modules/vm-backups/retention.ts',
    original: 'Math.max(minUntilMs, takenAtMs',
    replacement: 'Math.max(takenAtMs',
    test: 'apps/daemon/src/modules/vm-backups/retention.test.ts',
  },
  'erases-changed-disk': {
    file: `${DISKS}/erase.ts`,
    original: 'result.fingerprint !== fingerprint',
    replacement: 'false',
    test: `${DISKS}/erase.int.test.ts`,
  },
  'wipes-shared-storage': {
    file: `${DISKS}/wipe.ts`,
    original: 'unselected.length > 0',
    replacement: 'false',
    test: `${DISKS}/disks.test.ts`,
  },
  'wipes-used-storage': {
    file: `${DISKS}/used-storage.ts`,
    original: '!isExempt(device) && (await pathExists(join(directory, fileName)))',
    replacement: 'false',
    test: `${DISKS}/disks.test.ts`,
  },
  'stops-during-recovery': {
    file: 'packages/core/src/storage/stop.ts',
    original: 'isClean || missing.length > 0',
    replacement: 'true',
    test: 'packages/core/src/storage/stop.test.ts',
  },
  'ignores-local-only': { ...procedures, original: 'meta?.localOnly === true && !ctx.isLocal', replacement: 'false' },
  'ignores-token-scope': { ...procedures, original: 'scopeAllows(actor.scopes, scope)', replacement: 'true' },
  'returns-old-records': {
    file: 'apps/daemon/src/modules/cluster-restore/review/apply-review.ts',
    original: 'await writeInBatches(context, plan.kept.writes, null);',
    replacement: '',
    scenario: 'a restore returns no access and sends nothing out, unless an administrator rolls a record back',
  },
  'ignores-silent-node': {
    file: 'apps/daemon/src/modules/vms/state/compare-with-nodes.ts',
    original: 'if (awaited.length > 0) return;',
    replacement: '',
    scenario: 'nothing fails over and no VM can be changed until a silent node is confirmed as off',
  },

  // The following mutations revert past fixes. Each one names the scenario of the simulator that must catch it.

  // Reverts 935264dbc, "vms: store a receipt with each request, so that a late retry repeats nothing".
  'no-receipts': {
    file: 'apps/daemon/src/platform/idempotency/service.ts',
    original: '{ seed, isRetry, receipts }',
    replacement: '{ seed, isRetry }',
    scenario: 'a late retry of a deletion does not delete a new VM of the same name',
  },
  'incident-omits-vms': {
    file: 'packages/core/src/incidents/build-record.ts',
    original: 'account.vms.slice(0, MAX.vms)',
    replacement: 'account.vms.slice(0, 0)',
    scenario: 'a critical alert names the VMs of a dead host',
  },
  // Reverts 7ef8ba5f1, "jobs: return the first job to a retried mutation".
  'retry-ignores-first-job': {
    file: 'apps/daemon/src/modules/jobs/queue/job-factory.ts',
    original: 'jobs.findEnqueued(toEnqueueOptions(label, mutation))',
    replacement: 'null',
    scenario: 'a retry of a cluster backup returns the first job, although the replica of that job has failed',
  },
  // Reverts d91ee67af, "vms: count only a VM's own crashes toward the HA restart limit".
  'host-failures-count-as-crashes': {
    file: `${VMS}/ha/failover.ts`,
    original: 'await view.hasCrashed(record)',
    replacement: 'true',
    scenario: 'HA never gives up on a healthy guest after more than five host failures',
  },
};

export function applyMutation(name, absolutePath, source) {
  if (!Object.hasOwn(mutations, name)) throw new Error(`There is no mutation named ${name}.`);
  const { file, original, replacement } = mutations[name];
  if (absolutePath !== join(root, file)) return source;
  const parts = source.split(original);
  if (parts.length !== 2) throw new Error(`The mutation ${name} requires exactly one "${original}" in ${file}.`);
  return parts.join(replacement);
}
