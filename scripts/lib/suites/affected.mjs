// Finds the files that a change can affect, from the import graph. This file needs the installed dependencies.
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { parseSource, resolveImport } from '../imports.mjs';
import { root } from '../paths.mjs';
import { isTestFile, listRepositoryFiles } from './plan.mjs';

/** A change to one of these files affects every test. */
const globalFiles =
  /^(package-lock\.json|\.node-version|tsconfig\.base\.json|vitest\.config\.ts|scripts\/lib\/etcd-release\.mjs)$|\/package\.json$/;

const executables =
  /^apps\/(daemon\/src\/cli\/(main|program|\w+-service)\.ts|cli\/src\/main\.ts|(daemon|cli)\/[^/]+\.mjs)$/;

/** The dependencies that imports do not show: files that run a built program, or that read a whole directory. */
const runtimeDependencies = [
  { users: /^scripts\/lib\/built-executables\.mjs$|\.e2e\.ts$/, inputs: executables },
  { users: /^e2e\/src\/ui\/.*\.(page\.test|e2e)\.ts$/, inputs: /^apps\/web\/(?!README)|^playwright\.config/ },
  {
    users: /(document|docs\.page|diagrams|reference|examples|screenshots\/).*\.test\.|(lab|documents)\.e2e/,
    inputs: /\.md$|^docs\//,
  },
  {
    users: /^e2e\/src\/(installation|release)\//,
    inputs: /^(deploy\/|scripts\/(package\.mjs|real-host)|Dockerfile|docker-compose)/,
  },
  { users: /(lab|client-library)\.e2e/, inputs: /^e2e\/src\/bin\/(lab|job-client)\.ts|^scripts\/start\.mjs/ },
  { users: /\/format[\w.-]*\.test\.ts$/, inputs: /^fixtures\// },
  { users: /\/format-schemas\.test\.ts$/, inputs: /^(apps\/(?!web)|packages\/)(?!.*\.test\.ts$).*\.ts$/ },
  // The simulator bundles its scenarios, and service tests get the model of etcd through an alias.
  { users: /^sim\/simulation\.test/, inputs: /^sim\/src\/(main|.*\.sim)\.ts$/ },
  { users: /^packages\/etcd\/.*\/start-service-etcd\.ts$/, inputs: /^sim\/.*\/start-service-etcd\.ts$/ },
  { users: /^sim\/src\/served\/start-simulator\.ts$/, inputs: /^sim\/src\/served\/main\.ts$/ },
  { users: /opentofu\.e2e/, inputs: /^integrations\// },
  { users: /drills\/release\.e2e/, inputs: /^(deploy\/|integrations\/|scripts\/(package|release)\.mjs)/ },
  { users: /workflows\.e2e/, inputs: /^\.github\/workflows\// },
];

/** Reads the text of every JavaScript and TypeScript file into a Map, by its path relative to the repository. */
export function readModules() {
  const files = listRepositoryFiles().filter((file) => /\.(tsx?|mjs)$/.test(file));
  return new Map(files.map((file) => [file, readFileSync(join(root, file), 'utf8')]));
}

/**
 * Builds the dependency graph. Type imports are ignored, because the static checks cover them. A module depends on a
 * file that is not a module, such as a fixture or a systemd unit, if one of its strings contains that file's name.
 *
 * @param {Map<string, string>} modules The result of `readModules`.
 * @returns {(changed: string[] | undefined) => Set<string>} Returns the changed files and all modules that depend on
 *   them. Unknown changes (undefined) affect every module.
 */
export function createAffectedFinder(modules) {
  const paths = [...modules.keys()];
  const importers = new Map(paths.map((path) => [path, []]));
  const strings = new Map();
  for (const [from, text] of modules) {
    const { imports, literals } = parseSource(from, text);
    strings.set(from, literals.map(({ value }) => value).join('\n'));
    for (const { target } of imports.filter(({ typeOnly }) => !typeOnly)) {
      const imported = resolveImport({ from, target, has: (path) => modules.has(path) });
      importers.get(imported)?.push(from);
    }
  }
  const findReaders = (file) => {
    // The files of a test guest are built into an image with the name of their directory.
    const name = /^scripts\/((?:tiny|debian)-[^/]+)\//.exec(file)?.[1] ?? basename(file);
    // The product's strings name documents only to link to them.
    return paths.filter((path) => strings.get(path).includes(name) && (isTestFile(path) || !name.endsWith('.md')));
  };
  return (changed) => {
    if (changed === undefined || changed.some((file) => globalFiles.test(file))) return new Set(paths);
    const affected = new Set(changed);
    // Iterating over a Set also visits the entries that are added during the iteration.
    for (const file of affected) {
      if (isTestFile(file)) continue;
      const rules = runtimeDependencies.filter(({ inputs }) => inputs.test(file));
      const runtimeUsers = rules.flatMap(({ users }) => paths.filter((path) => users.test(path)));
      // A module without importers can be a program that a test starts by its name.
      const users = importers.get(file)?.length > 0 ? importers.get(file) : findReaders(file);
      for (const user of [...users, ...runtimeUsers]) affected.add(user);
    }
    return affected;
  };
}
