/**
 * Where, and in which state of a cluster, each command of the documents is typed that the lab cannot take: those that need root, systemd or a second host,
 * that ask, and that destroy. The words of the shell (`keep`, `soon`, `voters` …) are those of `terminal.ts`.
 */
import type { Step, Story } from './commands';

const type = (on: Step['on'], commands: string | readonly string[], more: Omit<Step, 'on' | 'types'> = {}): Step => ({
  on,
  types: [commands].flat(),
  ...more,
});
/** What no document says. */
const arrange = (on: number, before: string): Step => ({ on, types: [], before });
const follow = (on: number, command: string, sees: RegExp): Step => type(on, command, { sees, ends: 'interrupted' });

const INSTALL = 'dpkg -i /packages/quorate*.deb';
const RUNTIME = '/usr/lib/quorate-runtime/bin';
const STOP = 'systemctl stop quorated';
const START = 'systemctl start quorated';
const STATUS = 'quorate cluster status';
const A_VOTER = /joined the cluster as a voter/;

/** What docs/guides/api-and-automation.md sets up, kept from step to step. */
const FOR_CURL = `cp /root/quorate-token api-token; cp /var/lib/quorate/ca/cluster-ca.crt .
keep QUORATE_TOKEN "$(cat api-token)"; keep url https://10.0.0.10:8080
q() { curl --cacert cluster-ca.crt -H "authorization: Bearer $QUORATE_TOKEN" -H 'content-type: application/json' --fail-with-body -sS "$@"; }; declare -f q >> kept`;

const oneReplica = type(0, 'printf %s "$PASSWORD"', { before: `${INSTALL}; ${START}`, after: `${FOR_CURL}; invite` });
const joins = (on: number): Step =>
  arrange(
    on,
    `${INSTALL}; wipe; quorated join --no-restart --invite $INVITATION --name quorate-${on}; ${START}; voters ${on + 1}`,
  );
const threeReplicas = [oneReplica, joins(1), joins(2), arrange(0, 'voters 3')];
const asksToComeBack = (name: string) => `soon 'quorate cluster rejoin list | grep ${name}'`;

const install: readonly Step[] = [
  type(0, ['apt-get install ./.quorate', START, STATUS], {
    before: 'mkdir .quorate; ln -s /packages .quorate/; cp /packages/*.{deb,tar.gz} .',
    sees: /1 of 1 voter/,
  }),
  type(
    0,
    ['quorated init --user ada', 'quorate cluster join-token create --max-uses 2', 'quorate cluster join-token list'],
    { after: 'invite' },
  ),
  // These hosts have neither QEMU nor a package mirror. "npm run prove:install -- machines" covers a host with QEMU.
  type(0, 'quorated node enable', { ends: 'refused', sees: /QEMU_MISSING/ }),
  type(0, 'ss -ltnp', { sees: /LISTEN/ }),
  type(1, ['apt-get install ./quorate-runtime', START, 'nc -vz']),
  type(1, 'quorated join --invite qri_… --check-only', { sees: /pass +dial-peer/ }),
  type(1, 'quorated join --invite qri_… --name quorate-1', { sees: A_VOTER }),
  arrange(2, `dpkg -i quorate-runtime*.deb; ln -s ${RUNTIME}/* /usr/local/bin/`),
  type(2, [
    'tar -C /opt',
    'ln -sf /opt/quorate/quorated.mjs',
    'ln -sf /opt/quorate/quorate.mjs',
    'install -d',
    'touch /etc',
    'cp /opt',
    'systemctl daemon-reload',
  ]),
  type(2, ['systemctl enable', 'quorated init --user admin'], { after: `keep PIN "$(quorated ca fingerprint)"` }),
  type(0, 'quorate cluster member add', { after: 'voters 3' }),
  type(1, ['sudoedit', 'quorated config check', 'systemctl restart', 'quorated config show'], {
    before: `printf '#!/bin/sh\\nfor file; do :; done; echo "log: {level: debug}" >> "$file"' > /root/editor; chmod +x /root/editor; export EDITOR=/root/editor`,
    sees: /debug/,
  }),
  type(1, ['until curl', 'quorate cluster status | head'], { before: 'voters 3', sees: /3 of 3/ }),
  arrange(3, 'dpkg -i quorate-runtime*.deb; tar -C /opt -xzf quorate-*.tar.gz; sh /opt/quorate/install.sh'),
  ...['quorated serve --config', 'QUORATE_ETCD__NAME=', 'quorated serve --set'].flatMap((serve) => [
    follow(3, serve, /no users yet/),
    arrange(3, 'wipe'),
  ]),
  type(3, 'quorated ca init', { sees: /Copy all three/ }),
  type(3, 'quorated uninstall', { after: '[ ! -e /usr/bin/quorated ]; [ -e /var/lib/quorate/ca ]' }),
  type(3, 'quorated uninstall --purge', { before: 'sh /opt/quorate/install.sh', after: '[ ! -e /var/lib/quorate ]' }),
];

/** quorate-3 is a learner whose host stands still. */
const stalledLearner = arrange(
  3,
  `${INSTALL}; wipe; quorated join --no-restart --invite $INVITATION --name quorate-3; QUORATE_FAILPOINT=joiner:learner-added quorated serve || true`,
);
const deadThird = [arrange(2, STOP), arrange(0, `soon '${STATUS} | grep "2 of 3"'; member quorate-2`)];
const MEMBER_URL = '$url/v1/cluster/members/a3034bea89aa8181';
const JOIN_AGAIN = 'quorated join --invite qri_… --name quorate-2 --force';
const thirdIsBack = [type(2, JOIN_AGAIN, { after: `${START}; voters 3` }), arrange(0, 'voters 3; member quorate-2')];

const members: readonly Step[] = [
  oneReplica,
  type(1, ['umask 077;', 'quorated join --cp-url'], { before: `${INSTALL}; ${START}`, sees: A_VOTER }),
  type(2, 'quorated init --user admin', {
    before: `${INSTALL}; ${START}`,
    after: 'keep host_pin "$(quorated ca fingerprint)"',
  }),
  type(0, ['jq -n --rawfile', "jq '. +", 'token=', 'until q', 'q $url/v1/cluster/replicas/$token'], {
    sees: /promoted/,
    after: 'voters 3',
  }),
  type(0, 'quorate cluster leader transfer quorate-1', {
    after: `soon 'q $url/v1/cluster/leader | jq -e ".leader.name == \\"quorate-1\\""'`,
  }),
  type(0, 'q $url/v1/cluster/leader -d', { before: 'member quorate-0' }),
  type(0, ['q -X POST $url/v1/cluster/leader', 'quorate cluster leader transfer']),
  stalledLearner,
  // One that has caught up is promoted before anybody could type this.
  type(0, 'quorate cluster member promote quorate-3', {
    before: 'soon "member quorate-3; [ -n \\$ID ]"',
    ends: 'refused',
    sees: /MEMBER_NOT_READY/,
  }),
  type(0, `q -X POST ${MEMBER_URL}`, { ends: 'refused', sees: /MEMBER_NOT_READY/ }),
  type(0, 'quorate cluster member remove e23', { after: 'voters 3; member quorate-2' }),
  type(0, 'quorate cluster member remove quorate-2', { ends: 'refused', sees: /MEMBER_REMOVE_UNSAFE/ }),
  type(0, [`q ${MEMBER_URL}/removal`, `q -X DELETE "${MEMBER_URL}?force`], {
    after: `voters 2; ${asksToComeBack('quorate-2')}`,
  }),
  type(0, ['quorate cluster rejoin list', 'quorate cluster rejoin deny']),
  arrange(2, 'soon "systemctl is-failed quorated"'),
  ...[
    `q -X DELETE ${MEMBER_URL}`,
    ...['a30', '42f', 'quorate-2 --yes'].map((whom) => `quorate cluster member remove ${whom}`),
  ].flatMap((remove) => [...thirdIsBack, ...deadThird, type(0, remove, { after: 'voters 2' })]),
  arrange(
    0,
    `ssh-keygen -qN '' -f /root/.ssh/id_ed25519; cp /root/.ssh/*.pub key; echo 10.0.0.13 n3.test >> /etc/hosts; ssh-keyscan n3.test > /root/.ssh/known_hosts`,
  ),
  arrange(3, 'wipe; install -D -m 0600 key /root/.ssh/authorized_keys'),
  ...[/n3: joined/, /n3: is a voter/].map((sees) =>
    type(0, '#!/usr/bin/env bash', { before: 'CA_FILE=cluster-ca.crt; set -- $url n3.test', sees }),
  ),
];

const HOOK = `quorate job enqueue http.request --payload '{"url": "https://example.net/hook"`;
const newestJob = (kind: string) => `keep ID "$(quorate job list --kind ${kind} --json | jq -r '.jobs[0].id')"`;

const automation: readonly Step[] = [
  ...threeReplicas,
  arrange(
    3,
    `${INSTALL}; systemd-run ${RUNTIME}/node -e 'http.createServer((_, answer) => answer.end()).listen(8000)'`,
  ),
  type(0, [`${HOOK}}' --wait`, `${HOOK}, "body"`, 'quorate job list'], {
    sees: /succeeded/,
    after: newestJob('http.request'),
  }),
  type(0, ['quorate job show', 'quorate job logs', 'quorate job wait', 'quorate job delete']),
  type(0, 'quorate job enqueue report.make', { after: newestJob('report.make') }),
  type(0, ['quorate job cancel', 'quorate job retry']),
  type(0, [`printf '%s\\n' '{"kind"`, 'quorate job enqueue --file']),
  type(0, 'curl -sS --cacert cluster-ca.crt -H "authorization: Bearer $QUORATE_TOKEN" -H', { sees: /"phase"/ }),
  type(0, 'curl -sS --cacert cluster-ca.crt -H "authorization: Bearer $QUORATE_TOKEN" "', { sees: /"jobs":\[/ }),
  type(0, 'curl -fsS --cacert cluster-ca.crt -o openapi.json'),
  type('checkout', 'npx openapi-typescript', {
    before: 'export npm_config_yes=true',
    after: 'grep -q /v1/jobs quorate.ts',
  }),
  follow(0, 'q -N -H', /^data: |^: /m),
  follow(0, 'q -N $url', /survives 1 more failure/),
  follow(0, 'quorate cluster events --follow', /member\.promoted/),
  type(0, 'q "$url/v1/events?limit=50&cursor', {
    before: 'cursor=$(q "$url/v1/events?limit=1" | jq -r .nextCursor)',
    sees: /cluster\.created/,
  }),
  type(3, 'quorate login', {
    before: 'quorate login --endpoint $url --ca-fingerprint $PIN --token-file api-token --context lab',
  }),
  follow(3, 'quorate cluster status --watch', /3 of 3/),
  type(3, 'quorate recovery-kit create --to kit.json', { after: '[ -s kit.json ]' }),
  type(3, ['quorate config list', 'quorate logout'], { sees: /production/ }),
];

const POLICY = 'quorate backup policy set';
const NIGHTLY = `quorate schedule set nightly --cron '0 3 * * *' --kind report.make`;
const HAS_NIGHTLY = 'quorate schedule list | grep nightly';
const LOST_NIGHTLY = 'quorate schedule list --json | jq -e ".schedules == []"';
const lastRestore = `voters 3; keep ID "$(quorate restore status | grep -oE '\\b[0-9a-f]{16}\\b' | sed -n 1p)"`;
const OBJECT_STORE = `systemd-run ${RUNTIME}/node /checkout/node_modules/s3rver/bin/s3rver.js -a 127.0.0.1 -p 9000 -d /shared/s3 --configure-bucket acme-quorate; soon 'nc -z 127.0.0.1 9000'`;
const fetched = 'snapshot; quorate backup download $SNAPSHOT --to $SNAPSHOT';
const restoresAlone = [0, 1, 2].map((on) => type(on, ['quorated restore status', STOP]));

const backups: readonly Step[] = [
  ...threeReplicas,
  type(0, [`${POLICY} --compression`], { before: NIGHTLY, after: fetched }),
  type(0, ['gunzip', 'PATH=', 'etcdutl snapshot status'], { sees: /TOTAL KEYS/, after: 'rm plain.db' }),
  type(0, `${POLICY} --encryption`, { after: `${fetched}; cp /var/lib/quorate/ca/cluster.key .` }),
  type(0, 'quorated backup decode quorate-20260606T031500Z.db --to', { after: 'mv plain.db first.db' }),
  type(3, 'quorated backup decode quorate-20260606T031500Z.db --key', {
    before: INSTALL,
    after: 'cmp plain.db first.db',
  }),
  type(0, 'quorate backup restore-records quorate-20260606T031500Z.db --path schedules/nightly', {
    before: 'quorate schedule delete nightly --yes',
    after: `${HAS_NIGHTLY}; keep ID "$(quorate backup undo-records | grep -oE '[0-9a-f]{32}' | sed -n 1p)"`,
  }),
  type(0, 'quorate backup undo-records ID', { after: LOST_NIGHTLY }),
  type(0, ['quorate restore apply', 'quorate restore status'], { after: `${HAS_NIGHTLY}; ${lastRestore}` }),
  type(0, 'quorate restore undo', { after: `${LOST_NIGHTLY}; voters 3` }),
  type(0, 'quorate restore apply', { after: lastRestore }),
  ...restoresAlone,
  ...[0, 1, 2].map((on) => type(on, ['quorated restore undo', START])),
  arrange(0, `voters 3; soon '${LOST_NIGHTLY}'`),
  type(0, 'curl -fsS --cacert cluster-ca.crt -H "authorization: Bearer $QUORATE_TOKEN" -o', {
    before: 'cp $SNAPSHOT whole; truncate -s 99 $SNAPSHOT',
    after: 'cmp whole $SNAPSHOT',
  }),
  type(0, ['quorate backup delete', 'quorate backup create --replica quorate-1']),
  type(0, ['PATH=', 'P=', 'etcdctl --endpoints'], { after: 'mv /root/quorate-*.db etcd.snapshot' }),
  type(0, 'quorate backup import'),
  type(0, 'curl -fsS --cacert cluster-ca.crt -H "authorization: Bearer $QUORATE_TOKEN" -H', {
    before: 'SNAPSHOT=quorate-20260101T000000Z.db',
  }),
  // Plain http is taken on loopback alone: one store on each host, all on one directory.
  ...[0, 1, 2].map((on) => arrange(on, OBJECT_STORE)),
  type(0, `${POLICY} --s3-endpoint`, { after: 'snapshot; soon "find s3 | grep $SNAPSHOT"' }),
  type(0, [`${POLICY} --no-s3`, `${POLICY} --dir`], { after: 'soon "ls /var/backups/quorate/$SNAPSHOT"' }),
  type(0, ['df -h', `${POLICY} --retention 3`, `${POLICY} --enabled no`, 'quorate backup policy reset']),
];

const fromNothing: readonly Step[] = [
  oneReplica,
  type(0, ['quorate recovery-kit create --to /media', 'quorate recovery-kit show'], {
    before: `mkdir /media/usb; ${NIGHTLY}; ${fetched}`,
    after: 'cp /media/usb/kit.json .',
  }),
  type(0, 'quorated backup verify /var', { before: 'cp $SNAPSHOT /var/backups/quorate/' }),
  type(0, ['PATH=', 'mv /var/lib', 'etcdutl snapshot restore', START], {
    before: `quorate schedule delete nightly --yes; ${STOP}`,
    after: `soon '${HAS_NIGHTLY}'; wipe`,
  }),
  type(1, ['quorated recovery-kit open', 'quorated backup verify quorate', 'quorated restore --from', START], {
    before: INSTALL,
    after: HAS_NIGHTLY,
  }),
];

const DATABASE = '/var/lib/quorate/etcd/member/snap/db';
const MOVED = (on: number) => `ip addr flush dev eth0; ip addr add 10.78.0.${11 + on}/24 dev eth0`;

const damage: readonly Step[] = [
  ...[0, 1, 2].map((on) => arrange(on, 'systemctl set-environment QUORATE_MAINTENANCE__HASH_INTERVAL=2s')),
  ...threeReplicas,
  type(0, 'quorate cluster defrag', { after: 'voters 3; quorate cluster join-token create --name the-mark' }),
  arrange(
    2,
    `${STOP}; LC_ALL=C sed s/the-mark/The-mark/g ${DATABASE} > changed; cat changed > ${DATABASE}; ${START}; soon "ls /var/lib/quorate/fenced.json"`,
  ),
  type(0, 'quorate cluster member rebuild', { before: `soon '${STATUS} | grep MEMBER_CORRUPT'`, after: 'voters 3' }),
  arrange(
    2,
    `soon 'curl -fsk https://localhost:8080/readyz'; ${STOP}; echo '{' > /var/lib/quorate/identity.json; ${START}`,
  ),
  type(0, 'quorate cluster rejoin approve', { before: asksToComeBack('quorate-2'), after: 'voters 3' }),
  arrange(2, `soon 'curl -fsk https://localhost:8080/readyz'; voters 3`),
  ...[0, 1, 2].map((on) => arrange(on, `${STOP}; ${MOVED(on)}`)),
  ...[0, 1, 2].map((on) => arrange(on, START)),
  type(0, 'quorated address set', { after: 'voters 3' }),
];

/** Of four voters two are left. */
const lostQuorum: readonly Step[] = [
  ...threeReplicas,
  joins(3),
  ...[1, 2, 3].map((on) => arrange(on, STOP)),
  type(0, ['quorate recover status', 'quorate recover plan', 'quorate recover apply'], {
    before: `keep WORD quorate-0-g2; soon 'quorate recover status --json | jq -e ".refusal == null"'`,
    after: 'voters 1',
  }),
  type(0, 'quorate recover undo', { after: `soon '${STATUS} | grep "of 4"'` }),
  type(1, 'quorated recover report', { after: 'mv $(hostname).json n2.json' }),
  type(0, ['quorated recover plan', STOP, 'quorated recover apply', START, STATUS], {
    before: 'keep WORD quorate-0-g3',
    sees: /1 of 1 voter/,
  }),
  type(0, [STOP, 'quorated recover undo']),
  type(0, ['quorated recover apply', START, 'quorate cluster join-token create'], {
    before: 'keep WORD quorate-0-g4',
    after: 'invite',
  }),
  type(1, 'quorated join --invite qri_… --name n2', { before: 'wipe', after: `${START}; voters 2` }),
];

const ROTATE = 'quorate ca rotate';
const rotationIs = (phase: string) =>
  `soon '${ROTATE} status --json | jq -e ".rotation.phase == \\"${phase}\\""'; voters 3`;

const keys: readonly Step[] = [
  ...threeReplicas,
  type(0, ['quorate cluster-key rotate', 'quorate cluster-key status']),
  type(0, [`${ROTATE} start --yes`, `${ROTATE} abort`], { after: rotationIs('aborted') }),
  type(0, [`${ROTATE} start --pause`, 'quorate ca bundle', `${ROTATE} status`], {
    after: '[ $(grep -c BEGIN cluster-cas.crt) = 2 ]',
  }),
  type(0, `${ROTATE} resume`, { after: rotationIs('done') }),
  type(0, `${ROTATE} start`, { after: `${rotationIs('done')}; [ $(quorated ca fingerprint) != $PIN ]` }),
];

const upgraded = `soon 'quorate upgrade status --json | jq -e ".upgrade.state == \\"done\\""'; voters 3`;

const upgrades: readonly Step[] = [
  ...threeReplicas,
  type(0, 'quorated install', {
    before:
      '[ -e quorate_0.4.0_linux_amd64.tar.gz ] || cp /packages/quorate_*_linux_*.tar.gz quorate_0.4.0_linux_amd64.tar.gz',
    sees: /installed Quorate/,
    after: 'voters 3',
  }),
  type(0, ['quorate upgrade upload', 'quorate upgrade start'], {
    before: 'cp next/quorate-90.0.0.tar.gz quorate_0.5.0_linux_amd64.tar.gz',
    after: 'quorated --version | grep 90.0.0',
  }),
  type(
    0,
    ['quorate upgrade start --yes', 'quorate upgrade pause', 'quorate upgrade status', 'quorate upgrade resume'],
    {
      before: 'quorate upgrade upload next/quorate-90.0.1.tar.gz',
      after: upgraded,
    },
  ),
  ...[0, 1, 2].map((on) => arrange(on, 'cp -r next/etcd-3.* /opt/')),
  type(0, 'quorate upgrade start --etcd', {
    after: `${upgraded}; quorate cluster member list --json | jq -e 'all(.members[]; .etcdVersion | startswith("3.7"))'`,
  }),
  type(0, ['quorate cluster join-token create --standby', 'quorate cluster member demote'], {
    sees: /is now a standby/,
  }),
  type(0, ['quorate cluster member set quorate-2 --replaces-after', 'quorate cluster member promote quorate-2 --yes'], {
    after: 'voters 3',
  }),
];

export const STORIES: readonly Story[] = Object.entries({
  install,
  members,
  automation,
  backups,
  'from-nothing': fromNothing,
  damage,
  'lost-quorum': lostQuorum,
  keys,
  upgrades,
}).map(([name, steps]) => ({ name, steps }));
