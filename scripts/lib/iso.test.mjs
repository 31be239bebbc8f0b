import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { listImagePackages, renderAptSource } from './iso.mjs';
import { root } from './paths.mjs';

describe('the installer image', () => {
  it('has every package that the package quorate recommends or suggests, because its hosts may have no mirror', () => {
    const control = readFileSync(join(root, 'deploy/debian/quorate.control'), 'utf8');
    const optional = [...control.matchAll(/^(?:Recommends|Suggests): (.*)$/gm)].flatMap(([, names]) =>
      names.split(', ').map((name) => name.replace(/ \(.*/, '')),
    );
    expect(optional).toContain('restic');
    expect(listImagePackages().map((name) => name.replace(/t64$/, ''))).toEqual(expect.arrayContaining(optional));
  });

  it.each(['192.0.2.1/apt', 'file:///apt', 'https://user:secret@192.0.2.1/apt'])('rejects the repository %s', (url) => {
    expect(() => renderAptSource(url, 'key')).toThrow('--repository-url must be');
  });
});
