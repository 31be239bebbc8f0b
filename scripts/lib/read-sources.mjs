// Reads the TypeScript sources of the repository into memory.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { sourceDirs } from './layers.mjs';
import { root } from './paths.mjs';

/**
 * Reads the TypeScript files of all workspaces.
 *
 * @returns {Map<string, string>} The text of each file, by its path relative to the repository, with forward slashes.
 */
export function readSources() {
  const sources = new Map();
  for (const dir of sourceDirs) {
    if (!existsSync(join(root, dir))) continue;
    for (const entry of readdirSync(join(root, dir), { recursive: true, withFileTypes: true })) {
      if (!entry.isFile() || !/\.tsx?$/.test(entry.name)) continue;
      const full = join(entry.parentPath, entry.name);
      sources.set(full.slice(root.length + 1).replaceAll('\\', '/'), readFileSync(full, 'utf8'));
    }
  }
  return sources;
}
