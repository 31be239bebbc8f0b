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
 * @property {RegExp} [contains] Selects only the files whose text matches.
 * @property {boolean} [mayRetry] A suite that is not strict runs failed files once more. Classes that run whole
 *   clusters never set this, because a retry would hide a race that breaks a guarantee only now and then.
 * @property {number} [workers] The number of files that run concurrently, instead of the project's default.
 * @property {Record<string, string>} [env]
 * @property {string} [runsWith] Another class that runs at the same time.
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
  'lint:unused',
  'lint:terminology',
];

const cluster = ['etcd', 'build', 'qemu'];
const drill = { suite: 'all', project: 'drills', needs: cluster };
const browserDrill = { ...drill, project: 'ui-drills', isBrowser: true, needs: [...cluster, 'chromium'] };
const releaseDrill = { ...drill, suite: 'release', workers: 1 };
const variant = { suite: 'release', isVariant: true, needs: cluster };
const qemu10 = { ...variant, needs: [...cluster, 'qemu10'], env: { PATH: `${qemu10BinDir}:${process.env.PATH}` } };
const repeated = { suite: 'release', isVariant: true, contains: /\brepetitions\(/, env: { TEST_REPETITIONS: 'long' } };

/** @type {TestClass[]} The classes, in the order in which they run. */
export const testClasses = [
  { name: 'unit', suite: 'test', pattern: /\.test\.(tsx?|mjs)$/, project: 'unit', needs: [] },
  // The story mostly waits for elections and leases.
  { name: 'story', suite: 'test', pattern: /^e2e\/src\/story\//, project: 'story', needs: cluster, runsWith: 'unit' },
  { name: 'sim', suite: 'test', pattern: /^sim\/simulation\.test\.mjs$/, project: 'sim', needs: [] },
  { name: 'int', suite: 'test', pattern: /\.int\.test\.ts$/, project: 'int', needs: cluster, mayRetry: true },
  {
    name: 'pages',
    suite: 'test',
    pattern: /\.page\.test\.ts$/,
    project: 'pages',
    isBrowser: true,
    needs: ['build', 'chromium'],
    mayRetry: true,
  },
  { ...drill, name: 'drills', pattern: /^(?!e2e\/src\/story\/).*\.(e2e|drill\.test)\.ts$/ },
  { ...browserDrill, name: 'ui-drills', pattern: /^e2e\/src\/ui\/.*\.e2e\.ts$/, workers: 3 },
  // This drill limits the CPU time of its replicas, so it leaves the CPUs idle but must not wait for them.
  {
    ...drill,
    name: 'slow-hosts',
    pattern: /drills\/slow-hosts\.e2e/,
    workers: 1,
    runsWith: 'pages',
    needsPriority: true,
  },
  // This drill uses all CPUs, which would disturb the timing of other drills.
  { ...drill, name: 'noisy-project', pattern: /drills\/noisy-project\.e2e/, workers: 1 },
  { ...releaseDrill, name: 'real-hosts', pattern: /^e2e\/src\/release\//, needs: [...cluster, 'realHosts'] },
  {
    ...releaseDrill,
    name: 'installation',
    pattern: /^e2e\/src\/installation\/.*\.e2e\.ts$/,
    needs: [...cluster, 'podman'],
  },
  {
    ...releaseDrill,
    name: 'long-drills',
    pattern: /drills\/(guest-access|guest-workloads|lab|opentofu|real-guests|release|upgrade)\.e2e/,
  },
  { ...drill, ...repeated, name: 'repetitions', pattern: /\/drills\/|\.drill\./ },
  {
    ...variant,
    name: 'services-on-etcd',
    pattern: /\.int\.test\.ts$/,
    contains: /\bstartServiceEtcd\(/,
    project: 'int',
    env: { TEST_REAL_ETCD: '1' },
  },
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

/** The tools that are slow to provide, with the files that need them when their extended tests run. */
const filesByNeed = {
  extended: /\.(int\.test|drill\.test|e2e)\.ts$/,
  age: /stock-age\.test/,
  acme: /(drills\/|forms-)acme\.e2e/,
  shells: /completion\.test/,
  // The hosts of the installation drill have their own Ceph.
  ceph: /(ceph|rbd)[^/]*\.(e2e|drill)|drills\/replicated-storage\.e2e/,
  debianGuest: /(real-guests|guest-access|vlans|scsi-guest|seed-guest)\.(e2e|drill)/,
  debianWorkloads: /guest-workloads\.e2e/,
  debianKernel: /debian-kernel\.drill/,
  guestfs: /file-restore\.drill/,
  importTools: /independent-readers\.int/,
  openTofu: /(opentofu|drills\/release)\.e2e/,
  release: /drills\/release\.e2e/,
  actionlint: /workflows\.e2e/,
  seaweedFs: /object-lock\.e2e/,
  chromium: /installation\/host-updates|release\/installer/,
  iso: /release\/installer/,
  podman: /release\/installer-journey/,
  docker: /installation\/compose/,
  etcdVersions:
    /(etcd-upgrade|offline-upgrade|etcd-versions|snapshot-version|\/upgrades?|standbys?|multiple-learners|drills\/restore|documents)\.(e2e|drill)/,
};

/** The drills that CI runs, without their extended tests. */
export const ciDrills = ['vm-ha', 'vm-migration', 'vm-restore-in-place', 'restore', 'rolling-upgrade'].map(
  (name) => `e2e/src/drills/${name}.e2e.ts`,
);

/**
 * The suites. `includes` selects classes by their `suite`. A strict suite requires every tool, uses the shipped etcd,
 * runs the extended tests, retries nothing, fails on unexpected skips and continues after a failure.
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
      const isExtended = isStrict || testClass.suite !== 'test' || filters.length > 0;
      // Loading a file whose tests are all omitted would only cost time.
      const hasTests = (file) => isExtended || !/^\W*@module-tag extended/m.test(readText(file));
      const files = candidates.filter((file) => belongsTo(testClass, file) && hasTests(file));
      return { ...testClass, isExtended, files };
    });
  if (suite === 'ci') stages.push({ ...drill, name: 'ci-drills', isExtended: false, workers: 2, files: ciDrills });
  return stages.filter(({ files }) => files.length > 0);
}

/** Returns the stages in the order in which they run. The stages of one group run concurrently. */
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
  const names = stages.flatMap(({ needs, files, isExtended }) => [
    ...needs,
    ...Object.keys(filesByNeed).filter((need) => isExtended && files.some((file) => filesByNeed[need].test(file))),
  ]);
  return { etcd: false, build: false, ...Object.fromEntries(names.map((name) => [name, true])) };
}

function belongsTo(testClass, file) {
  if (testClass.isVariant) return testClass.pattern.test(file) && (testClass.contains?.test(readText(file)) ?? true);
  return testClass === testClasses.findLast(({ pattern, isVariant }) => !isVariant && pattern.test(file));
}

function readText(file) {
  return readFileSync(join(root, file), 'utf8');
}
