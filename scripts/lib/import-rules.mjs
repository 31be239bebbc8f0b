// The arrows of ARCHITECTURE.md as code: who may import whom, and who may touch the machine.
import { isBuiltin } from 'node:module';
import { findCycles } from './cycles.mjs';
import { parseSource, resolveImport } from './imports.mjs';
import { isGenerated, isStaircase, placeOf } from './rooms.mjs';

/**
 * Checks every source of the repository.
 *
 * @param {Map<string, string>} sources text by path relative to the repository
 * @returns {string[]} one line per violation; empty when all is well
 */
export function checkImports(sources) {
  const problems = [];
  const edges = new Map();
  for (const [path, text] of sources) {
    const source = { path, text, place: placeOf(path), ...parseSource(path, text) };
    problems.push(...source.syntaxErrors.map((message) => `${path}: syntax error: ${message}`));
    const imports = source.imports.map((one) => ({
      ...one,
      to: resolveImport({ from: path, target: one.target, has: (file) => sources.has(file) }),
    }));
    edges.set(path, [...new Set(imports.flatMap((one) => one.to ?? []))]);
    if (isGenerated(path)) continue;
    if (source.place.step === -1) {
      problems.push(`${path}: ${source.place.room} is not a known module of ${source.place.package}`);
      continue;
    }
    for (const one of imports) {
      const broken = brokenArrow(source, one) ?? forbiddenPackage(source, one);
      if (broken !== undefined) problems.push(`${path}:${lineAt(text, one.offset)} imports ${one.target}: ${broken}`);
    }
    problems.push(...spelledKeys(source));
  }
  for (const cycle of findCycles(edges)) problems.push(`import cycle: ${cycle.join(' -> ')}`);
  return problems;
}

/** The first arrow rule that an import breaks. */
function brokenArrow({ place }, { target, to, typeOnly }) {
  const toDaemon = target.startsWith('@quorate/daemon') || (to?.startsWith('apps/daemon/') ?? false);
  if (toDaemon && place.package !== 'daemon') {
    if (place.package === 'core') return 'core must not import other workspace packages';
    if (target === '@quorate/daemon/played-replica' && place.package === 'e2e' && place.inside.startsWith('ui/testing/')) return undefined;
    return target === '@quorate/daemon/router' && typeOnly
      ? undefined
      : "the only allowed import from the daemon is `import type … from '@quorate/daemon/router'`";
  }
  if (to === undefined) return undefined;
  const there = placeOf(to);
  if (there === undefined) return 'the imported file is outside the source directories';
  if (there.package === 'core')
    return place.package === 'core' || target.startsWith('@quorate/core/') ? undefined : 'core must be imported by its package name, @quorate/core/…';
  if (there.package !== place.package) return `${place.package} must not import ${there.package}`;
  return brokenStep(place, there);
}

/** Inside one package: downwards only, and never into a neighbour. Tests may use a neighbour on their own step. */
function brokenStep(from, to) {
  if (!isStaircase(from.package)) return undefined;
  if (to.step > from.step) return `${from.room} must not import ${to.room}, which is in a higher layer`;
  if (to.step === from.step && to.part !== from.part && !from.test) return `${from.part} and ${to.part} must not import each other`;
  return undefined;
}

function forbiddenPackage({ place }, { target, names }) {
  if (place.test) return undefined;
  if (place.package === 'core') {
    if (isBuiltin(target)) return 'core must not import Node.js built-in modules';
    if (/^react(?:$|[-/])/.test(target)) return 'core must not import React';
  }
  if (place.package !== 'daemon') return undefined;
  if (/^(?:node:)?child_process$/.test(target) && !maySpawn(place)) return 'only etcd/process and kit/exec may start processes';
  if (/^(?:node:)?process$/.test(target) && names.includes('env') && place.room !== 'config') return 'only config may read environment variables';
  return undefined;
}

function maySpawn({ inside }) {
  return /^(?:etcd\/process|kit\/exec)(?:[-./]|$)/.test(inside);
}

/** The words `process.env` and `process.exit` are the linter's affair (`biome.json`). */
function spelledKeys({ path, text, place, literals }) {
  if (place.test || place.inside === 'store/keys.ts') return [];
  return literals
    .filter(({ value }) => value.startsWith('/quorate/'))
    .map(({ offset }) => `${path}:${lineAt(text, offset)} contains an etcd key literal; define keys in store/keys.ts`);
}

function lineAt(text, offset) {
  return text.slice(0, offset).split('\n').length;
}
