// Declares the test classes and the suites, and decides which files a test command runs.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { etcdVersions } from '../etcd-versions.mjs';
import { etcdVersionsDir, root } from '../paths.mjs';
import { qemu10BinDir } from '../qemu-10.mjs';

/**
 * @typedef {object} TestClass
 * @property {string} name
 * @property {'test' | 'all' | 'release'} suite The smallest suite that runs the class. `all` includes `test`.
 * @property {RegExp} pattern Selects files by their path. A file belongs to the last class that matches.
 * @property {string} project The project in vitest.config.ts, or in playwright.config.ts if `isBrowser` is set.
 * @property {string[]} needs What setup must provide.
 * @property {boolean} [isBrowser]
 * @property {boolean} [isVariant] The class runs files of other classes again, in a different environment.
 * @property {string} [repeats] A variant selects only files of this class.
 * @property {boolean} [omitsExtended] The extended tests are left to a variant in `test:release`.
 * @property {RegExp} [contains] Selects only the files whose text matches.
 * @property {boolean} [mayRetry] A suite that is not strict runs failed files once more. Classes that run whole
 *   clusters never set this, because a retry would hide a race that breaks a guarantee only now and then.
 * @property {number} [workers] The number of files that run concurrently, instead of the project's default.
 * @property {Record<string, string>} [env]
 * @property {string} [runsWith] Another class that runs at the same time. The classes that name the same one run in turn.
 * @property {boolean} [needsPriority] That other class gets the lowest CPU priority.
 *
 * @typedef {TestClass & { files: string[], isExtended: boolean, isBackground?: boolean }} Stage Paths are relative to the repository.
 */

/** The static checks, as tasks of turbo.json. */
export const checks = [
  'typecheck:node',
  'typecheck:dom',
  'lint',
  'lint:imports',
  'lint:stack',
  'lint:steps',
  'lint:unused',
  'lint:terminology',
];

/**
 * The stories of `test:all`: tests of real clusters, by their path below `e2e/src`. `npm test` runs the two of the classes
 * `smoke` and `ui-smoke`. There are at most twelve in total, so a new story must replace one.
 */
const stories = [
  'ceph',
  'npm-package',
  'quorum-lost',
  'restore',
  'rolling-upgrade',
  'specification',
  'vm-ha',
  'vm-migration',
  'vm-restore-in-place',
];
const uiStories = ['failover'];

/** The shortest stories, which CI runs after `npm test`. */
export const ciStories = ['restore', 'vm-migration'].map((name) => `e2e/src/drills/${name}.e2e.ts`);

/** Matches the end-to-end test files of a directory whose names match one of the patterns. */
const named = (dir, names) => new RegExp(`/${dir}/(${names.join('|')})\\.e2e\\.ts$`);
/** Matches the drills with one of these names, in `e2e/src/drills` or next to the code. */
const drillsNamed = (names) =>
  new RegExp(`/drills/(${names.join('|')})\\.e2e\\.ts$|/(${names.join('|')})\\.drill\\.test`);
const toParts = (base, patterns) => Object.entries(patterns).map(([name, pattern]) => ({ ...base, name, pattern }));

const cluster = ['etcd', 'build', 'qemu'];
const drill = { suite: 'release', project: 'drills', needs: cluster };
const uiDrill = { ...drill, project: 'ui-drills', isBrowser: true, needs: [...cluster, 'chromium'] };
const aloneDrill = { ...drill, workers: 1 };
const variant = { suite: 'release', isVariant: true, needs: cluster };
const qemu10 = { ...variant, needs: [...cluster, 'qemu10'], env: { PATH: `${qemu10BinDir}:${process.env.PATH}` } };
const hasExtendedTests = /'extended'|@module-tag extended/;

const int = { name: 'int', pattern: /\.int\.test\.ts$/, project: 'int', needs: cluster };
const pages = {
  name: 'pages',
  pattern: /\.page\.test\.ts$/,
  project: 'pages',
  isBrowser: true,
  needs: ['build', 'chromium'],
};
const installation = { ...aloneDrill, needs: [...cluster, 'podman'] };
const installedStorage = { ...installation, pattern: named('installation', ['replicated-storage']) };
const installedHa = { ...installation, pattern: named('installation', ['high-availability']) };
const installedFaults = { ...installation, pattern: named('installation', ['partial-failures']) };
const installedOutages = { ...installation, pattern: named('installation', ['outages']) };
/** Load cannot fail a simulation, so it takes the CPU time that real clusters leave while they wait. */
const besideSim = { runsWith: 'sim', needsPriority: true };
const story = { ...drill, name: 'stories', pattern: named('drills', stories) };

/** @type {TestClass[]} The classes, in the order in which they run. Those of `test:release` are its parts. */
export const testClasses = [
  { name: 'unit', suite: 'test', pattern: /\.test\.(tsx?|mjs)$/, project: 'unit', needs: [] },
  // Real clusters mostly wait for elections and leases, so other classes use the CPUs meanwhile.
  { name: 'smoke', suite: 'test', pattern: /^e2e\/src\/story\//, project: 'story', needs: cluster, runsWith: 'unit' },
  { ...int, suite: 'all', omitsExtended: true },
  { ...int, name: 'services', suite: 'test', contains: /\b(startServiceEtcd|useSimulatedReplica)\(/, mayRetry: true },
  { name: 'sim', suite: 'test', pattern: /^sim\/simulation\.test\.mjs$/, project: 'sim', needs: [] },
  { ...int, ...besideSim, name: 'contracts', suite: 'all', pattern: /^sim\/src\/contracts\/.*\.int\.test\.ts$/ },
  { ...pages, suite: 'all', omitsExtended: true },
  ...toParts(drill, {
    'drills-api': /^(?!e2e\/src\/story\/).*\.(e2e|drill\.test)\.ts$/,
    'drills-members': drillsNamed([
      ...['join-.*', 'removed-member', 'leadership-.*', 'standbys', 'corrupt-data', 'rejoin', 'nodes'],
      ...['etcd-upgrade', 'snapshot-version', 'ca-rotation', 'network-outage'],
    ]),
    'drills-recovery': drillsNamed([
      ...['backup-copies', 'continuous-backup', 'restore-.*', 'recovery-kit', 'site-recovery', 'object-lock'],
      ...['cluster-lifecycle', 'host-replacement', 'files', 'faulty-proxy', 's3-policy'],
    ]),
    'drills-vms': drillsNamed([
      ...['vms', 'vm-firmware', 'images', 'ha-suspension', 'blocked-api', 'manifests', 'ignition', '.*-guest'],
    ]),
    'drills-storage': drillsNamed(['storage', 'replicated-storage', 'ceph', 'rbd', 'hung-pools', 'lost-pool']),
    'drills-vm-backups': drillsNamed(['vm-backup-.*', 'file-restore']),
    'drills-networks': drillsNamed([
      ...['private-networks', 'overlay-control', 'security-groups', 'vm-nics', 'projects', 'vlans', 'debian-kernel'],
      ...['setup-lan', '.*virtual-ip'],
    ]),
    'failure-scenarios': named('failure-scenarios', ['.*']),
  }),
  { ...story, ...besideSim, suite: 'all', omitsExtended: true },
  { ...uiDrill, name: 'ui-drills', pattern: named('ui', ['.*']), workers: 3 },
  { ...uiDrill, ...besideSim, name: 'ui-smoke', suite: 'test', pattern: named('ui', ['smoke']) },
  { ...uiDrill, ...besideSim, name: 'ui-stories', suite: 'all', pattern: named('ui', uiStories) },
  ...toParts(aloneDrill, {
    // These drills limit the CPU time of their replicas or use all of it.
    overload: named('drills', ['slow-hosts', 'noisy-project']),
    'random-operations': named('drills', ['random-operations']),
    'real-guests': named('drills', ['real-guests']),
    'long-drills': named('drills', ['guest-.*', 'lab', 'mixed-versions', 'opentofu', 'release', 'upgrade']),
  }),
  ...toParts(
    { ...aloneDrill, needs: [...cluster, 'realHosts'] },
    {
      'real-hosts': named('release', ['.*']),
      'real-hosts-nfs': named('release', ['nfs', 'host-disks']),
      'real-hosts-failover': named('release', ['.*-failover', 'installer-journey']),
      installer: named('release', ['installer']),
    },
  ),
  ...toParts(installation, {
    installation: named('installation', ['.*']),
    'installation-documents': named('installation', ['documents', 'compose']),
    'installation-hosts': named('installation', ['host-.*', 'cluster-shutdown', 'operating-system']),
    'installation-power-cycle': named('installation', ['power-cycle']),
    'installation-upgrades': named('installation', ['.*upgrade', 'replicated-storage-forky']),
  }),
  { ...installedStorage, name: 'installation-storage-faults', env: { TEST_STORAGE_PART: 'faults' } },
  { ...installedStorage, name: 'installation-storage-changes', isVariant: true, env: { TEST_STORAGE_PART: 'changes' } },
  { ...installedHa, name: 'installation-ha-outages', env: { TEST_HA_PART: 'outages' } },
  { ...installedHa, name: 'installation-ha-failovers', isVariant: true, env: { TEST_HA_PART: 'failovers' } },
  { ...installedFaults, name: 'installation-faulty-links', env: { TEST_FAULTS_PART: 'links' } },
  { ...installedFaults, name: 'installation-faulty-hosts', isVariant: true, env: { TEST_FAULTS_PART: 'hosts' } },
  { ...installedOutages, name: 'installation-outages-one-network', env: { TEST_NETWORKS: '1' } },
  { ...installedOutages, name: 'installation-outages-two-networks', isVariant: true, env: { TEST_NETWORKS: '2' } },
  { ...int, ...variant, name: 'int-extended', repeats: 'int', contains: hasExtendedTests },
  { ...pages, suite: 'release', isVariant: true, name: 'pages-extended' },
  { ...story, ...variant, name: 'stories-extended', contains: hasExtendedTests },
  { ...int, ...variant, name: 'services-on-etcd', contains: /\bstartServiceEtcd\(/, env: { TEST_REAL_ETCD: '1' } },
  ...['3.5', '3.7'].map((minor) => ({
    ...variant,
    name: `etcd-${minor}`,
    pattern: /^e2e\/src\/story\/|^(packages\/etcd\/.*|sim\/src\/contracts\/etcd)\.int\.test/,
    project: 'versions',
    needs: [...cluster, 'etcdVersions'],
    env: { TEST_ETCD_DIR: join(etcdVersionsDir, etcdVersions[minor]) },
  })),
  {
    ...qemu10,
    name: 'qemu-10',
    pattern: /(apps\/agent\/|packages\/qemu\/|main\/(migration|vm-)|apps\/cli\/src\/(vm|image)-).*\.int\.test/,
    project: 'int',
  },
  {
    ...qemu10,
    name: 'qemu-10-guests',
    pattern: /drills\/(real-guests|vm-nics)\.e2e|scsi-guest\.drill/,
    project: 'drills',
  },
  {
    ...variant,
    name: 'restic-versions',
    pattern: /^packages\/restic\/.*\.int\.test/,
    project: 'int',
    needs: ['restic', 'resticVersions'],
  },
];

/** The tools that are slow to provide, with the files that need them. The tests of `npm test` need none of them. */
const filesByNeed = {
  extended: /\.(int\.test|drill\.test|e2e)\.ts$/,
  age: /stock-age\.test/,
  acme: /(drills\/|forms-)acme\.e2e/,
  shells: /completion\.test/,
  // The hosts of the installation drill have their own Ceph.
  ceph: /(ceph|rbd)[^/]*\.(e2e|drill)|contracts\/ceph|drills\/(replicated-storage|faulty-proxy|s3-policy)\.e2e/,
  cephGateway: /(faulty-proxy|s3-policy)\.e2e/,
  debianGuest: /(real-guests|guest-access|vlans|scsi-guest|seed-guest)\.(e2e|drill)/,
  debianWorkloads: /guest-workloads\.e2e/,
  debianKernel: /debian-kernel\.drill/,
  guestfs: /file-restore\.drill/,
  importTools: /independent-readers\.int/,
  cloudbaseInit: /seed-windows\.int/,
  bmc: /contracts\/bmc\.int|installation\/power-cycle/,
  openTofu: /(opentofu|drills\/release)\.e2e/,
  release: /drills\/release\.e2e/,
  actionlint: /workflows\.e2e/,
  promtool: /promtool\.int/,
  seaweedFs: /object-lock\.e2e/,
  chromium: /installation\/(host-updates|partial-failures|outages)|release\/installer/,
  iso: /release\/installer/,
  podman: /release\/installer-journey/,
  docker: /installation\/compose/,
  etcdVersions:
    /(etcd-upgrade|offline-upgrade|etcd-versions|snapshot-version|\/upgrades?|standbys?|multiple-learners|drills\/restore|documents)\.(e2e|drill)/,
};

/**
 * The suites. `includes` selects classes by their `suite`. A strict suite requires every tool, uses the shipped etcd,
 * runs the extended tests of most classes, retries nothing, fails on unexpected skips and continues after a failure.
 */
export const suites = {
  changed: { includes: ['test'], isStrict: false },
  test: { includes: ['test'], isStrict: false },
  ci: { includes: ['test'], isStrict: false },
  all: { includes: ['test', 'all'], isStrict: true },
  release: { includes: ['release'], isStrict: true },
};

/** Returns the files of the workspaces and the scripts, relative to the repository, without build output. */
export function listRepositoryFiles(dirs = ['apps', 'deploy', 'e2e', 'packages', 'scripts', 'sim']) {
  return dirs.flatMap((dir) =>
    readdirSync(join(root, dir), { withFileTypes: true }).flatMap((entry) => {
      if (/^(\.|(node_modules|dist|out)$)/.test(entry.name)) return [];
      return entry.isDirectory() ? listRepositoryFiles([`${dir}/${entry.name}`]) : [`${dir}/${entry.name}`];
    }),
  );
}

/** Whether the path names a test file of any class. */
export const isTestFile = (file) => /\.(test\.(tsx?|mjs)|e2e\.ts)$/.test(file);

/**
 * Returns the stages of a run. Classes without a selected file are omitted.
 *
 * @param {{ suite: keyof typeof suites, only?: string, filters?: string[] }} options `only` names one class of any
 *   suite. A file is selected if its path contains one of the `filters`, and it then runs with its extended tests.
 * @returns {Stage[]}
 */
export function planStages({ suite, only, filters = [] }) {
  const { includes, isStrict } = suites[suite];
  const candidates = listRepositoryFiles().filter(
    (file) => isTestFile(file) && (filters.length === 0 || filters.some((filter) => file.includes(filter))),
  );
  const stages = testClasses
    .filter((testClass) => (only === undefined ? includes.includes(testClass.suite) : testClass.name === only))
    .map((testClass) => {
      const isExtended = filters.length > 0 || (!testClass.omitsExtended && (isStrict || testClass.suite !== 'test'));
      // Loading a file whose tests are all omitted would only cost time.
      const hasTests = (file) => isExtended || !/^\W*@module-tag extended/m.test(readText(file));
      const files = candidates.filter((file) => belongsTo(testClass, file) && hasTests(file));
      return { ...testClass, isExtended, files };
    });
  if (suite === 'ci') stages.push({ ...story, name: 'ci-stories', isExtended: false, files: ciStories });
  return stages.filter(({ files }) => files.length > 0);
}

/** Returns the stages in the order in which they run. The first stage of a group runs beside the others. */
export function groupStages(stages) {
  const isPartner = (stage) => stages.some(({ name }) => name === stage.runsWith);
  return stages
    .filter((stage) => !isPartner(stage))
    .map((stage) => {
      const partners = stages.filter(({ runsWith }) => runsWith === stage.name);
      return [{ ...stage, isBackground: partners.some(({ needsPriority }) => needsPriority) }, ...partners];
    });
}

/** Returns the argument of `setup` for these stages. */
export function collectNeeds(stages) {
  const names = stages.flatMap(({ needs, files, isExtended, suite }) => [
    ...needs,
    ...Object.keys(filesByNeed).filter(
      (need) => (isExtended || suite === 'all') && files.some((file) => filesByNeed[need].test(file)),
    ),
  ]);
  return { etcd: false, build: false, ...Object.fromEntries(names.map((name) => [name, true])) };
}

function belongsTo(testClass, file) {
  const matches = ({ pattern, contains }) => pattern.test(file) && (contains?.test(readText(file)) ?? true);
  if (!matches(testClass)) return false;
  const { name } = testClasses.findLast((candidate) => !candidate.isVariant && matches(candidate));
  return testClass.isVariant ? name === (testClass.repeats ?? name) : name === testClass.name;
}

function readText(file) {
  return readFileSync(join(root, file), 'utf8');
}
