// Turborepo's cache keys follow the dependencies in each package.json and the global dependencies in turbo.json. An
// import that neither of them declares could let a stale result pass.
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { expect, it } from 'vitest';
import { root } from './paths.mjs';
import { runTasks } from './turbo.mjs';

const IMPORT = /^(?:import|export|\}) [^'\n]*from '(@quorate\/[\w-]+|\.\.\/[^']+)/gm;

it('every file that a workspace imports is part of the cache key of its tasks', async () => {
  const { tasks, globalCacheInputs } = JSON.parse((await runTasks(['transit', '--dry=json'])).stdout);
  const isGlobal = (file) => [file, file.replace(/\.mjs$/, '.d.mts')].some((name) => name in globalCacheInputs.files);
  const ownerOf = (file) => tasks.find(({ directory }) => file.startsWith(`${directory}/`))?.package;
  const undeclared = [];
  for (const task of tasks) {
    const declared = [task.package, ...task.dependencies.map((id) => id.split('#')[0])];
    const sourceDir = join(root, task.directory, 'src');
    for (const name of readdirSync(sourceDir, { recursive: true }).filter((file) => /\.tsx?$/.test(file))) {
      const file = join(sourceDir, name);
      for (const [, target] of readFileSync(file, 'utf8').matchAll(IMPORT)) {
        const imported = target.startsWith('.') ? relative(root, join(dirname(file), target)) : target;
        if (declared.includes(ownerOf(imported) ?? imported) || isGlobal(imported)) continue;
        // Only test runners load the drills and fixtures that use the simulator's code, and no task caches a test.
        if (imported.startsWith('sim/') && /testing\/|\.e2e\.ts$/.test(name)) continue;
        undeclared.push(`${relative(root, file)} imports ${imported}`);
      }
    }
  }
  expect(tasks.length).toBeGreaterThan(1);
  expect(undeclared).toEqual([]);
});
