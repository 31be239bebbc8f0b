// Keeps the knowledge of a storage pool's type inside its driver and its form. import-rules.mjs applies these rules.

const TYPES_FILE = 'packages/core/src/storage/pool-types.ts';
const FORM_FILE = 'apps/web/src/features/storage/pool-dialogs.tsx';
/** The files of the drivers on a node, on the replicas and in QEMU's package. A new driver must add its controller. */
const DRIVER_FILES = [
  /^apps\/agent\/src\/pools\/(?:[^/]+\/|directory[.-])/,
  /^apps\/daemon\/src\/modules\/storage\/pools\/(?:directory|rbd)\.ts$/,
  /^packages\/qemu\/src\/block-drivers\/(?!block-driver\.ts$|volumes\.ts$)/,
];
/** The tables in which the drivers are looked up. */
const TABLE_FILES = [
  'apps/agent/src/pools/drivers.ts',
  'apps/daemon/src/modules/storage/pools/controllers.ts',
  'packages/qemu/src/block-drivers/volumes.ts',
];

const isDriver = (path) => DRIVER_FILES.some((pattern) => pattern.test(path));

/**
 * @param {Map<string, string>} sources The text of each file, by its path relative to the repository.
 * @returns {string[]} The keys of `POOL_TYPES`.
 */
export function readPoolTypes(sources) {
  const table = /^export const POOL_TYPES\b.*?^\};/ms.exec(sources.get(TYPES_FILE) ?? '')?.[0] ?? '';
  const types = [...table.matchAll(/^ {2}'?([\w-]+)'?: \{$/gm)].map(([, type]) => type);
  if (types.length === 0) throw new Error(`cannot find the pool types in ${TYPES_FILE}`);
  return types;
}

/** Returns the rule that an import of a storage driver's file breaks, if any. */
export function checkDriverImport({ path, location }, { file }) {
  if (file === undefined || !isDriver(file)) return undefined;
  if (location.isTest || isDriver(path) || TABLE_FILES.includes(path)) return undefined;
  return 'only a driver or a table of drivers may import this storage driver';
}

/**
 * Finds the places where a file compares a value named `type` with a pool type. Only that name is checked, because
 * words such as "dir" have other meanings.
 *
 * @returns {{ offset: number, message: string }[]}
 */
export function findPoolTypeComparisons({ path, text, location }, types) {
  if (location.isTest || isDriver(path) || path === FORM_FILE) return [];
  const literal = `'(?:${types.join('|')})'`;
  const patterns = [
    String.raw`[tT]ype\s*[=!]==\s*${literal}`,
    String.raw`${literal}\s*[=!]==\s*[\w.?]*[tT]ype\b`,
    String.raw`\bswitch \([\w.?]*[tT]ype\)[^}]*?\bcase ${literal}`,
    String.raw`${literal}[^\]\n]*\](?:\)\.has|\.includes)\([\w.?]*[tT]ype\)`,
  ];
  return [...text.matchAll(new RegExp(patterns.join('|'), 'g'))].map(({ index }) => ({
    offset: index,
    message: `compares a pool type; read a capability from ${TYPES_FILE}, or add a member to the drivers`,
  }));
}
