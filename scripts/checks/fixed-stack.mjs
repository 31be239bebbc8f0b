// Fails if a dependency or a top-level path that the product's specification fixes has disappeared.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { findMissing } from '../lib/fixed-stack.mjs';
import { root } from '../lib/paths.mjs';

const exists = (path) => existsSync(join(root, path));
const workspaces = ['apps', 'packages'].flatMap((dir) => readdirSync(join(root, dir)).map((name) => join(dir, name)));
const manifests = ['.', 'e2e', ...workspaces]
  .map((dir) => join(dir, 'package.json'))
  .filter(exists)
  .map((file) => JSON.parse(readFileSync(join(root, file), 'utf8')));
const problems = findMissing(manifests, exists);
for (const problem of problems) process.stdout.write(`${problem}\n`);
process.exitCode = problems.length > 0 ? 1 : 0;
