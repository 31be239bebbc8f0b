// Enforces the import rules of apps/daemon/README.md: which files may import which, and which may start processes.
import { isBuiltin } from 'node:module';
import { dirname } from 'node:path';
import { findCycles } from './cycles.mjs';
import { checkFullNameImport } from './full-name-rules.mjs';
import { parseSource, resolveImport } from './imports.mjs';
import { isGenerated, locate } from './layers.mjs';
import { checkDriverImport, findPoolTypeComparisons, readPoolTypes } from './pool-type-rules.mjs';

const KEYS_FILE = 'apps/daemon/src/platform/store/keys.ts';
const ENVIRONMENT_FILE = 'packages/kit/src/environment.ts';
const MAY_START_PROCESSES = /^packages\/(?:etcd\/src\/process|kit\/src\/exec)[-./]/;
/** Code that handles paths in storage pools or backup directories. See apps/agent/src/pools/DESIGN.md. */
const HANDLES_POOL_PATHS = [
  /^apps\/agent\/src\/(?:backups|firmware|pools|repositories)\//,
  /^apps\/agent\/src\/vms\/(?:devices\/(?!tpm\.ts)|disk-|revert|saved-memory|snapshot-)/,
  /^apps\/daemon\/src\/modules\/cluster-backups\/(?:browse|snapshots)\//,
  /^apps\/daemon\/src\/modules\/(?:hosts|networks|nodes|projects|resources|site-recovery|storage|vm-backups|vms)\//,
  /^apps\/daemon\/src\/modules\/monitoring\/(?:compute-history|health)\//,
  /^packages\/qemu\/src\/(?:backup\/|block-drivers\/file|disk|firmware\/small-volume|import\/|seed)/,
  /^packages\/restic\/src\/directory-/,
];
/** Exceptions, which access only the data directory. */
const HANDLES_LOCAL_PATHS = /\/(?:firmware\/tpm|rbd\/(?:connections|heartbeat))\.ts$/;
/** `mkdtemp` is used only for scratch directories in the data directory. */
const HARMLESS_FS_NAMES = ['BigIntStats', 'Stats', 'constants', 'mkdtemp'];

/**
 * Checks the imports of every source file.
 *
 * @param {Map<string, string>} sources The text of each file, by its path relative to the repository.
 * @returns {string[]} One message for each violation.
 */
export function checkImports(sources) {
  const problems = [];
  const edges = new Map();
  const poolTypes = readPoolTypes(sources);
  for (const [path, text] of sources) {
    const source = { path, text, location: locate(path), ...parseSource(path, text) };
    problems.push(...source.syntaxErrors.map((message) => `${path}: syntax error: ${message}`));
    const imports = source.imports.map((imported) => ({
      ...imported,
      file: resolveImport({ from: path, target: imported.target, has: (file) => sources.has(file) }),
    }));
    edges.set(path, [...new Set(imports.flatMap(({ file }) => file ?? []))]);
    if (isGenerated(path)) continue;
    if (source.location.rank === -1) {
      problems.push(`${path}: the file is in no layer of ${source.location.workspace}; see scripts/lib/layers.mjs`);
      continue;
    }
    for (const imported of imports) {
      const problem =
        checkProjectImport(source, imported) ??
        checkExternalImport(source, imported) ??
        checkDriverImport(source, imported) ??
        checkFullNameImport(source, imported);
      if (problem === undefined) continue;
      problems.push(`${path}:${lineAt(text, imported.offset)} imports ${imported.target}: ${problem}`);
    }
    problems.push(...findKeyLiterals(source));
    for (const { offset, message } of findPoolTypeComparisons(source, poolTypes))
      problems.push(`${path}:${lineAt(text, offset)} ${message}`);
  }
  for (const cycle of findCycles(edges)) problems.push(`import cycle: ${cycle.join(' -> ')}`);
  return [...problems, ...findFolderCycles(edges)];
}

/** Reports folders with the same parent that import each other, directly or through other folders. Tests do not count. */
function findFolderCycles(fileEdges) {
  const edges = new Map();
  const examples = new Map();
  for (const [path, targets] of fileEdges) {
    if (locate(path).isTest || isGenerated(path)) continue;
    for (const target of targets) {
      const [from, to] = findSiblingFolders(path, target) ?? [];
      if (from === undefined) continue;
      edges.set(from, [...new Set([...(edges.get(from) ?? []), to])]);
      examples.set(`${from} ${to}`, `${path} imports ${target}`);
    }
  }
  return findCycles(edges).map((cycle) => {
    const imports = cycle.slice(1).map((folder, index) => examples.get(`${cycle[index]} ${folder}`));
    return `folders import each other: ${cycle.join(' -> ')} (${imports.join(', and ')})`;
  });
}

/** Returns the two folders at which the paths of two files separate, or undefined if one file is not in such a folder. */
function findSiblingFolders(...paths) {
  const [first, second] = paths.map((path) => dirname(path).split('/'));
  const depth = first.findIndex((name, index) => name !== second[index]);
  if (depth === -1 || depth >= second.length) return undefined;
  return [first, second].map((names) => names.slice(0, depth + 1).join('/'));
}

/** Returns the rule that an import of one of the project's own files breaks, if any. */
function checkProjectImport({ location: from }, imported) {
  if (imported.file === undefined) return undefined;
  const to = locate(imported.file);
  return to.workspace === from.workspace ? checkLayers(from, to) : checkWorkspaces(from, to, imported);
}

function checkWorkspaces(from, to, { target, typeOnly }) {
  // The simulator exports nothing, so tests import its files by their paths.
  if (from.isTest && to.workspace === 'sim') return undefined;
  if (!target.startsWith('@quorate/')) return `import ${to.workspace} by its package name, @quorate/${to.workspace}`;
  if (from.allowedWorkspaces.includes(to.workspace)) return undefined;
  const isApiClient = ['web', 'cli', 'e2e'].includes(from.workspace);
  if (isApiClient && target === '@quorate/daemon/router' && typeOnly) return undefined;
  // Tests may use development dependencies, which knip checks. End-to-end tests use only the built programs.
  if (from.isTest && from.workspace !== 'core' && from.workspace !== 'e2e') return undefined;
  const exception = isApiClient && to.workspace === 'daemon' ? ', except for types from @quorate/daemon/router' : '';
  return `${from.workspace} must not import ${to.workspace}${exception}`;
}

function checkLayers(from, to) {
  if (from.isTest) return undefined;
  if (to.rank > from.rank) return `${from.layer} must not import ${to.layer}, which is in a higher layer`;
  if (from.layer !== 'features' || to.layer !== 'features') return undefined;
  const [fromFeature, toFeature] = [from, to].map(({ inside }) => inside.split('/')[1]);
  return fromFeature === toFeature ? undefined : `features ${fromFeature} and ${toFeature} must not import each other`;
}

/** Returns the rule that an import of Node.js or of a third-party package breaks, if any. */
function checkExternalImport({ path, location }, { target, names, typeOnly }) {
  if (target === 'zod' && names.includes('z') && !typeOnly) {
    return "write import * as z from 'zod', so that bundles omit the unused parts of zod";
  }
  if (location.isTest || ['web', 'e2e'].includes(location.workspace)) return undefined;
  // These two packages also run in the browser, except for one entry point.
  if (['core', 'client'].includes(location.workspace) && path !== 'packages/client/src/node-client.ts') {
    if (isBuiltin(target)) return `${location.workspace} must not import Node.js built-in modules`;
    if (/^react(?:$|[-/])/.test(target)) return `${location.workspace} must not import React`;
  }
  if (/^(?:node:)?child_process$/.test(target) && !MAY_START_PROCESSES.test(path)) {
    return 'only etcd/process and kit/exec may start processes';
  }
  if (/^(?:node:)?fs(?:\/promises)?$/.test(target) && !typeOnly && handlesPoolPaths(path)) {
    const isHarmless = names.length > 0 && names.every((name) => HARMLESS_FS_NAMES.includes(name));
    if (!isHarmless) return 'use @quorate/kit/isolated-fs, because a storage pool can hang';
  }
  // The linter rejects `process.env` (see biome.json), but not this import.
  if (/^(?:node:)?process$/.test(target) && names.includes('env') && path !== ENVIRONMENT_FILE) {
    return `only ${ENVIRONMENT_FILE} may read environment variables`;
  }
  return undefined;
}

function handlesPoolPaths(path) {
  return HANDLES_POOL_PATHS.some((pattern) => pattern.test(path)) && !HANDLES_LOCAL_PATHS.test(path);
}

function findKeyLiterals({ path, text, location, literals }) {
  if (location.isTest || path === KEYS_FILE) return [];
  return literals
    .filter(({ value }) => value.startsWith('/quorate/'))
    .map(({ offset }) => `${path}:${lineAt(text, offset)} contains an etcd key literal; define keys in ${KEYS_FILE}`);
}

function lineAt(text, offset) {
  return text.slice(0, offset).split('\n').length;
}
