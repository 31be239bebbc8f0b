/**
 * The scenarios of `documents.e2e.ts`. They run the documented commands that the lab cannot run, because the
 * commands need root, systemd or several hosts, prompt for input, or destroy data.
 *
 * A step refers to a documented command by a unique prefix. `terminal.ts` defines the shell helpers that the steps use,
 * such as `keep` (save a variable), `soon` (retry until success) and `voters` (wait for N ready voters).
 */
import type { Scenario, Step } from './commands';

/** Creates a step that runs documented commands, given by their prefixes, on a host. */
const run = (
  host: Step['host'],
  commands: string | readonly string[],
  options: Omit<Step, 'host' | 'commands'> = {},
): Step => ({
  host,
  commands: [commands].flat(),
  ...options,
});
/** Creates a step that runs only setup code, which is not from the documentation. */
const setUp = (host: number, before: string): Step => ({ host, commands: [], before });
/** Creates a step for a command that never exits. The command is interrupted when the expected output appears. */
const runUntilOutput = (host: number, command: string, expectedOutput: RegExp): Step =>
  run(host, command, { expectedOutput, outcome: 'interrupted' });

const INSTALL = 'dpkg -i /packages/quorate*.deb';
const RUNTIME = '/usr/lib/quorate-runtime/bin';
const STOP = 'systemctl stop quorated';
const START = 'systemctl start quorated';
const STATUS = 'quorate cluster status';
const JOINED_AS_VOTER = /joined the cluster as a voter/;

/** The variables and the `q` function that docs/guides/api-and-automation.md defines, saved for later steps. */
const CURL_SETUP = `cp /root/quorate-token api-token; cp /var/lib/quorate/ca/cluster-ca.crt .
keep QUORATE_TOKEN "$(cat api-token)"; keep url https://10.0.0.10:8080
q() { curl --cacert cluster-ca.crt -H "authorization: Bearer $QUORATE_TOKEN" -H 'content-type: application/json' --fail-with-body -sS "$@"; }; declare -f q >> kept`;

const oneReplica = run(0, 'printf %s "$PASSWORD"', { before: `${INSTALL}; ${START}`, after: `${CURL_SETUP}; invite` });
const joinReplica = (host: number): Step =>
  setUp(
    host,
    `${INSTALL}; wipe; quorated join --no-restart --invite $INVITATION --name quorate-${host}; ${START}; voters ${host + 1}`,
  );
const threeReplicas = [oneReplica, joinReplica(1), joinReplica(2), setUp(0, 'voters 3')];
const waitForRejoinRequest = (name: string) => `soon 'quorate cluster member rejoin | grep ${name}'`;

/** The hosts have no package mirror, so apt cannot download the recommended packages. */
const NO_RECOMMENDS = `echo 'APT::Install-Recommends "false";' > /etc/apt/apt.conf.d/99offline`;

const install: readonly Step[] = [
  run(0, ['apt-get install ./.quorate', 'quorated init --user ada', STATUS], {
    before: `${NO_RECOMMENDS}; mkdir .quorate; ln -s /packages .quorate/; cp /packages/*.{deb,tar.gz} .`,
    expectedOutput: /1 of 1 voter/,
  }),
  run(0, ['quorate host add --count 2', 'quorate cluster join-token list'], {
    after: 'invite',
  }),
  // These hosts have neither QEMU nor a package mirror. `installation/host-updates.e2e.ts` covers hosts with QEMU.
  run(0, 'quorated node enable', { outcome: 'refused', expectedOutput: /QEMU_MISSING/ }),
  run(0, 'ss -ltnp', { expectedOutput: /LISTEN/ }),
  run(1, ['apt-get install ./quorate-runtime', START, 'nc -vz'], { before: NO_RECOMMENDS }),
  run(1, 'quorated join --invite qri_… --check-only', { expectedOutput: /pass +dial-peer/ }),
  run(1, 'quorated join --invite qri_… --name quorate-1', { expectedOutput: JOINED_AS_VOTER }),
  setUp(2, `dpkg -i quorate-runtime*.deb; ln -s ${RUNTIME}/* /usr/local/bin/`),
  run(2, [
    'tar -C /opt',
    'ln -sf /opt/quorate/quorated.mjs',
    'ln -sf /opt/quorate/quorate.mjs',
    'install -d',
    'touch /etc',
    'cp /opt',
    'systemctl daemon-reload',
  ]),
  run(2, ['systemctl enable', 'quorated init --user admin'], { after: `keep PIN "$(quorated ca fingerprint)"` }),
  run(0, 'quorate host add --url', { after: 'voters 3' }),
  run(1, ['sudoedit', 'quorated config check', 'systemctl restart', 'quorated config show'], {
    before: `printf '#!/bin/sh\\nfor file; do :; done; echo "log: {level: debug}" >> "$file"' > /root/editor; chmod +x /root/editor; export EDITOR=/root/editor`,
    expectedOutput: /debug/,
  }),
  run(1, ['until curl', 'quorate cluster status | head'], { before: 'voters 3', expectedOutput: /3 of 3/ }),
  setUp(3, 'dpkg -i quorate-runtime*.deb; tar -C /opt -xzf quorate-*.tar.gz; sh /opt/quorate/install.sh'),
  ...['quorated serve --config', 'QUORATE_ETCD__NAME=', 'quorated serve --set'].flatMap((serve) => [
    runUntilOutput(3, serve, /no users yet/),
    setUp(3, 'wipe'),
  ]),
  run(3, 'quorated ca init', { expectedOutput: /Copy all three/ }),
  run(3, 'quorated uninstall', { after: '[ ! -e /usr/bin/quorated ]; [ -e /var/lib/quorate/ca ]' }),
  run(3, 'quorated uninstall --purge', { before: 'sh /opt/quorate/install.sh', after: '[ ! -e /var/lib/quorate ]' }),
];

/** Adds quorate-3 as a learner that never starts, by crashing its daemon during the join. */
const stalledLearner = setUp(
  3,
  `${INSTALL}; wipe; quorated join --no-restart --invite $INVITATION --name quorate-3; QUORATE_FAILPOINT=joiner:learner-added quorated serve || true`,
);
const stopThirdReplica = [setUp(2, STOP), setUp(0, `soon '${STATUS} | grep "2 of 3"'; member quorate-2`)];
const MEMBER_URL = '$url/v1/cluster/members/a3034bea89aa8181';
const JOIN_AGAIN = 'quorated join --invite qri_… --name quorate-2 --force';
const rejoinThirdReplica = [
  run(2, JOIN_AGAIN, { after: `${START}; voters 3` }),
  setUp(0, 'voters 3; member quorate-2'),
];

const members: readonly Step[] = [
  oneReplica,
  run(1, ['umask 077;', 'quorated join --cp-url'], { before: `${INSTALL}; ${START}`, expectedOutput: JOINED_AS_VOTER }),
  run(2, 'quorated init --user admin', {
    before: `${INSTALL}; ${START}`,
    after: 'keep host_pin "$(quorated ca fingerprint)"',
  }),
  run(0, ['jq -n --rawfile', "jq '. +", 'token=', 'until q $url', 'q $url/v1/cluster/replicas/$token'], {
    expectedOutput: /promoted/,
    after: 'voters 3',
  }),
  run(0, 'quorate cluster leader --transfer quorate-1', {
    after: `soon 'q $url/v1/cluster/leader | jq -e ".leader.name == \\"quorate-1\\""'`,
  }),
  run(0, 'quorate cluster leader --transfer'),
  stalledLearner,
  // This test needs a stalled learner, because a learner that has caught up is promoted automatically before the
  // command could run.
  run(0, 'quorate cluster member set --voter quorate-3', {
    before: `soon 'member quorate-3; [ -n "$ID" ]'`,
    outcome: 'refused',
    expectedOutput: /MEMBER_NOT_READY/,
  }),
  run(0, `q -X POST ${MEMBER_URL}`, { outcome: 'refused', expectedOutput: /MEMBER_NOT_READY/ }),
  run(0, 'quorate cluster member remove e23', { after: 'voters 3; member quorate-2' }),
  run(0, 'quorate cluster member remove quorate-2', { outcome: 'refused', expectedOutput: /MEMBER_REMOVE_UNSAFE/ }),
  run(0, [`q ${MEMBER_URL}/removal`, `q -X DELETE "${MEMBER_URL}?force`], {
    after: `voters 2; ${waitForRejoinRequest('quorate-2')}`,
  }),
  run(0, ['quorate cluster member rejoin', 'quorate cluster member rejoin --deny']),
  setUp(2, 'soon "systemctl is-failed quorated"'),
  ...[
    `q -X DELETE ${MEMBER_URL}`,
    ...['a30', '42f', 'quorate-2 --yes'].map((member) => `quorate cluster member remove ${member}`),
  ].flatMap((remove) => [...rejoinThirdReplica, ...stopThirdReplica, run(0, remove, { after: 'voters 2' })]),
];

const ENQUEUE_WEBHOOK = `quorate job enqueue http.request --payload '{"url": "https://example.net/hook"`;
const saveNewestJobId = (kind: string) => `keep ID "$(quorate job list --kind ${kind} --json | jq -r '.jobs[0].id')"`;

const automation: readonly Step[] = [
  ...threeReplicas,
  setUp(3, `${INSTALL}; systemd-run ${RUNTIME}/node -e 'http.createServer((_, answer) => answer.end()).listen(8000)'`),
  run(0, [`${ENQUEUE_WEBHOOK}}' --wait`, `${ENQUEUE_WEBHOOK}, "body"`, 'quorate job list'], {
    expectedOutput: /succeeded/,
    after: saveNewestJobId('http.request'),
  }),
  run(0, ['quorate job show', 'quorate job logs "$ID"', 'quorate job wait "$ID"', 'quorate job delete']),
  run(0, 'quorate job enqueue report.make', { after: saveNewestJobId('report.make') }),
  run(0, ['quorate job cancel', 'quorate job retry']),
  run(0, [`printf '%s\\n' '{"kind"`, 'quorate job enqueue --file']),
  run(0, 'curl -sS --cacert cluster-ca.crt -H "authorization: Bearer $QUORATE_TOKEN" -H', {
    expectedOutput: /"phase"/,
  }),
  run(0, 'curl -sS --cacert cluster-ca.crt -H "authorization: Bearer $QUORATE_TOKEN" "', {
    expectedOutput: /"jobs":\[/,
  }),
  run(0, 'curl -fsS --cacert cluster-ca.crt -o openapi.json'),
  run('checkout', 'npx openapi-typescript', {
    before: 'export npm_config_yes=true NODE_EXTRA_CA_CERTS="$TEST_HOST_CA_CERTS"',
    after: 'grep -q /v1/jobs quorate.ts',
  }),
  runUntilOutput(0, 'q -N -H', /^data: |^: /m),
  runUntilOutput(0, 'q -N $url', /survives 1 more failure/),
  runUntilOutput(0, 'quorate cluster events --follow', /member\.promoted/),
  run(0, 'q "$url/v1/events?limit=50&cursor', {
    before: 'cursor=$(q "$url/v1/events?limit=1" | jq -r .nextCursor)',
    expectedOutput: /cluster\.created/,
  }),
  run(3, 'quorate login', {
    before: 'quorate login --endpoint $url --ca-fingerprint $PIN --token-file api-token --context lab',
  }),
  runUntilOutput(3, 'quorate cluster status --watch', /3 of 3/),
  run(3, 'quorate cluster recovery-kit create --to kit.age', { after: '[ -s kit.age ]' }),
  run(3, ['quorate config list', 'quorate logout'], { expectedOutput: /production/ }),
];

const APPLY_RESTORE = 'quorate cluster restore apply quorate-';
const SET_POLICY = 'quorate cluster backup policy set';
const CREATE_NIGHTLY = `quorate job schedule set nightly --cron '0 3 * * *' --kind report.make`;
const HAS_NIGHTLY = 'quorate job schedule list | grep nightly';
const HAS_NO_SCHEDULES = 'quorate job schedule list --json | jq -e ".schedules == []"';
const SAVE_RESTORE_ID = `voters 3; keep ID "$(quorate cluster restore status | grep -oE '\\b[0-9a-f]{16}\\b' | sed -n 1p)"`;
const START_OBJECT_STORE = `systemd-run ${RUNTIME}/node /checkout/node_modules/s3rver/bin/s3rver.js -a 127.0.0.1 -p 9000 -d /shared/s3 --configure-bucket acme-quorate; soon 'nc -z 127.0.0.1 9000'`;
const CREATE_AND_DOWNLOAD_BACKUP = 'snapshot; quorate cluster backup download $SNAPSHOT --to $SNAPSHOT --force';
const checkRestoreAndStop = [0, 1, 2].map((host) => run(host, ['quorated restore status', STOP]));

const backups: readonly Step[] = [
  ...threeReplicas,
  run(0, [`${SET_POLICY} --compression`], { before: CREATE_NIGHTLY, after: CREATE_AND_DOWNLOAD_BACKUP }),
  run(0, ['gunzip', 'PATH=', 'etcdutl snapshot status'], { expectedOutput: /TOTAL KEYS/, after: 'rm plain.db' }),
  run(0, `${SET_POLICY} --encryption`, {
    after: `${CREATE_AND_DOWNLOAD_BACKUP}; cp /var/lib/quorate/ca/cluster.key .`,
  }),
  run(0, 'quorated backup decode quorate-20260606T031500Z.db --to', { after: 'mv plain.db first.db' }),
  run(3, 'quorated backup decode quorate-20260606T031500Z.db --key', {
    before: INSTALL,
    after: 'cmp plain.db first.db',
  }),
  run(0, 'quorate cluster backup restore-records quorate-20260606T031500Z.db --path schedules/nightly', {
    before: 'quorate job schedule delete nightly --yes',
    after: `${HAS_NIGHTLY}; keep ID "$(quorate cluster backup restore-records --undo | grep -oE '[0-9a-f]{32}' | sed -n 1p)"`,
  }),
  run(0, 'quorate cluster backup restore-records --undo ID', { after: HAS_NO_SCHEDULES }),
  run(0, [APPLY_RESTORE, 'quorate cluster restore status'], {
    after: `${HAS_NO_SCHEDULES}; ${SAVE_RESTORE_ID}`,
  }),
  run(
    0,
    [
      'quorate cluster restore status --changes',
      'quorate cluster restore accept --roll-back',
      'quorate cluster restore accept',
    ],
    {
      after: HAS_NIGHTLY,
    },
  ),
  run(0, 'quorate cluster restore undo', {
    after: `${HAS_NIGHTLY}; quorate cluster restore accept --roll-back all --yes; ${HAS_NO_SCHEDULES}; voters 3`,
  }),
  run(0, APPLY_RESTORE, { after: SAVE_RESTORE_ID }),
  ...checkRestoreAndStop,
  ...[0, 1, 2].map((host) => run(host, ['quorated restore undo', START])),
  setUp(0, `voters 3; soon '${HAS_NO_SCHEDULES}'`),
  run(0, 'curl -fsS --cacert cluster-ca.crt -H "authorization: Bearer $QUORATE_TOKEN" -o', {
    before: 'cp $SNAPSHOT whole; truncate -s 99 $SNAPSHOT',
    after: 'cmp whole $SNAPSHOT',
  }),
  run(0, ['quorate cluster backup delete ', 'quorate cluster backup create --replica quorate-1']),
  run(0, ['PATH=', 'P=', 'etcdctl --endpoints'], { after: 'mv /root/quorate-*.db etcd.snapshot' }),
  run(0, 'quorate cluster backup import'),
  run(0, 'curl -fsS --cacert cluster-ca.crt -H "authorization: Bearer $QUORATE_TOKEN" -H', {
    before: 'SNAPSHOT=quorate-20260101T000000Z.db',
  }),
  // Quorate allows plain HTTP only on loopback, so each host runs its own object store on the same shared directory.
  ...[0, 1, 2].map((host) => setUp(host, START_OBJECT_STORE)),
  run(0, `${SET_POLICY} --s3-endpoint`, {
    before:
      'echo "a passphrase for the bucket kit" | quorate cluster recovery-kit create --to s3-kit.age --passphrase-stdin',
    after: 'snapshot; soon "find s3 | grep $SNAPSHOT"',
  }),
  run(0, [`${SET_POLICY} --no-s3`, `${SET_POLICY} --dir`], { after: 'soon "ls /var/backups/quorate/$SNAPSHOT"' }),
  run(0, [
    'df -h',
    `${SET_POLICY} --retention 3`,
    `${SET_POLICY} --enabled no`,
    'quorate cluster backup policy set --reset',
  ]),
];

const disasterRecovery: readonly Step[] = [
  oneReplica,
  run(0, ['quorate cluster recovery-kit create --to /media', 'quorate cluster recovery-kit show'], {
    before: `mkdir /media/usb; ${CREATE_NIGHTLY}; ${CREATE_AND_DOWNLOAD_BACKUP}`,
    after: 'cp /media/usb/kit.age .',
  }),
  run(0, 'quorated backup verify /var', { before: 'cp $SNAPSHOT /var/backups/quorate/' }),
  run(0, ['PATH=', 'mv /var/lib', 'etcdutl snapshot restore', START], {
    before: `quorate job schedule delete nightly --yes; ${STOP}`,
    after: `soon '${HAS_NIGHTLY}'; wipe`,
  }),
  run(1, ['quorated recovery-kit open', 'quorated backup verify quorate', 'quorated restore --from', START], {
    before: INSTALL,
    after: HAS_NIGHTLY,
  }),
];

const DATABASE = '/var/lib/quorate/etcd/member/snap/db';
const signalEtcd = (signal: string) => `kill -${signal} $(jq .pid /var/lib/quorate/etcd.pid)`;
const CHANGE_MARKER = `for at in $(grep -abo the-mark ${DATABASE} | cut -d: -f1); do printf T | dd of=${DATABASE} bs=1 seek=$at conv=notrunc; done`;
const changeAddress = (host: number) => `ip addr flush dev eth0; ip addr add 10.78.0.${11 + host}/24 dev eth0`;

/** Covers defragmentation, a corrupt etcd database, a corrupt identity file and changed IP addresses. */
const corruption: readonly Step[] = [
  ...[0, 1, 2].map((host) => setUp(host, 'systemctl set-environment QUORATE_MAINTENANCE__HASH_INTERVAL=2s')),
  ...threeReplicas,
  run(0, 'quorate cluster database --defrag', { after: 'voters 3; quorate host add --name the-mark' }),
  // The member keeps running, because etcd's own check at startup would find the change before Quorate does.
  setUp(2, `soon '${signalEtcd('STOP')}; ${CHANGE_MARKER}; ${signalEtcd('CONT')}; ls /var/lib/quorate/fenced.json'`),
  run(0, 'quorate cluster member rebuild', { before: `soon '${STATUS} | grep MEMBER_CORRUPT'`, after: 'voters 3' }),
  setUp(
    2,
    `soon 'curl -fsk https://localhost:8080/readyz'; ${STOP}; echo '{' > /var/lib/quorate/identity.json; ${START}`,
  ),
  run(0, 'quorate cluster member rejoin --approve', { before: waitForRejoinRequest('quorate-2'), after: 'voters 3' }),
  setUp(2, `soon 'curl -fsk https://localhost:8080/readyz'; voters 3`),
  ...[0, 1, 2].map((host) => setUp(host, `${STOP}; ${changeAddress(host)}`)),
  ...[0, 1, 2].map((host) => setUp(host, START)),
  run(0, 'quorated address set', { after: 'voters 3' }),
];

/** Covers quorum recovery in a cluster of four voters. Only two of the hosts take part in the recovery. */
const lostQuorum: readonly Step[] = [
  ...threeReplicas,
  joinReplica(3),
  ...[1, 2, 3].map((host) => setUp(host, STOP)),
  run(
    0,
    [
      'quorate cluster recover status',
      'quorate cluster recover apply --dry-run',
      'quorate cluster recover apply --confirm',
    ],
    {
      before: `keep WORD quorate-0-g2; soon 'quorate cluster recover status --json | jq -e ".rejection == null"'; cp -a /var/lib/quorate /var/lib/unrecovered`,
      after: 'voters 1',
    },
  ),
  // The offline recovery starts from the same data.
  setUp(0, `${STOP}; rm -rf /var/lib/quorate; mv /var/lib/unrecovered /var/lib/quorate`),
  run(1, 'quorated recover report', { after: 'mv $(hostname).json n2.json' }),
  run(0, ['quorated recover plan', STOP, 'quorated recover apply', START, STATUS], {
    before: 'keep WORD quorate-0-g2',
    expectedOutput: /1 of 1 voter/,
  }),
  run(0, 'quorate host add', { after: 'invite' }),
  run(1, 'quorated join --invite qri_… --name n2', { before: 'wipe', after: `${START}; voters 2` }),
];

const ROTATE = 'quorate cluster rotate --ca';
const waitForRotation = (state: string) =>
  `soon 'quorate task show ca.rotate --json | jq -e ".state == \\"${state}\\""'; voters 3`;

const keyRotation: readonly Step[] = [
  ...threeReplicas,
  run(0, 'quorate cluster rotate --key'),
  run(0, 'quorate task list', { expectedOutput: /cluster key/ }),
  run(0, [`${ROTATE} --yes`, 'quorate task cancel ca.rotate'], { after: waitForRotation('canceled') }),
  run(0, [`${ROTATE} --pause`, 'quorate cluster certificate show --ca', 'quorate task show ca.rotate'], {
    after: '[ $(grep -c BEGIN cluster-cas.crt) = 2 ]',
  }),
  run(0, 'quorate task resume ca.rotate', { after: waitForRotation('succeeded') }),
  run(0, ROTATE, { after: `${waitForRotation('succeeded')}; [ $(quorated ca fingerprint) != $PIN ]` }),
];

const hostReplacement: readonly Step[] = [
  ...threeReplicas,
  setUp(2, STOP),
  run(0, 'quorate host replace quorate-2', {
    before: "soon 'quorate host replace quorate-2 --dry-run'",
    expectedOutput: /Waiting for the new host/,
    outcome: 'interrupted',
  }),
  run(0, 'quorate task show host.replace', {
    after: 'keep INVITATION "$(quorate host replace quorate-2 --yes --json | jq -r .invitation)"',
  }),
  joinReplica(2),
  run(0, 'quorate host replace --finish', { before: 'voters 3', expectedOutput: /succeeded/ }),
];

const upgrades: readonly Step[] = [
  ...threeReplicas,
  ...[0, 1, 2].map((host) => setUp(host, 'dpkg -i /shared/quorate*.deb')),
  run(0, ['quorate cluster upgrade --dry-run', 'quorate cluster upgrade --yes'], {
    expectedOutput: /succeeded/,
    after: 'voters 3',
  }),
  run(0, ['quorate host add --standby', 'quorate cluster member set --standby'], {
    expectedOutput: /is now a standby/,
  }),
  run(
    0,
    ['quorate cluster member set quorate-2 --replaces-after', 'quorate cluster member set --voter quorate-2 --yes'],
    {
      after: 'voters 3',
    },
  ),
];

/** `host-updates.e2e.ts` covers real updates and reboots. These hosts have no package sources. */
const hostOperations: readonly Step[] = [
  ...threeReplicas,
  ...[0, 1, 2].map((host) => setUp(host, ': > /etc/apt/sources.list')),
  run(0, 'quorate host maintenance quorate-1 --reason', { expectedOutput: /can be shut down/ }),
  run(0, ['quorate host maintenance --end', 'quorate host update --check', 'quorate host update --list']),
  run(0, ['quorate host reboot', 'quorate host update --all', 'quorate task show host.update'], {
    expectedOutput: /apt has no package lists/,
  }),
  run(0, 'quorate task resume host.update', { expectedOutput: /succeeded/ }),
  run(0, 'quorate task cancel host.update', { outcome: 'refused', expectedOutput: /CONFLICT/ }),
];

/** All scenarios. Each one is a test in `installation/documents.e2e.ts`. */
export const SCENARIOS: readonly Scenario[] = Object.entries({
  install,
  members,
  automation,
  backups,
  'from-nothing': disasterRecovery,
  damage: corruption,
  'lost-quorum': lostQuorum,
  keys: keyRotation,
  'host-replacement': hostReplacement,
  upgrades,
  'host-operations': hostOperations,
}).map(([name, steps]) => ({ name, steps }));
