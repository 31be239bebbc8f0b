import { describe, expect, it } from 'vitest';
import { resolveImageName } from '../catalog/public-images';
import { resolveNetworkName } from './references';

describe('resolveNetworkName', () => {
  const types: Record<string, string> = { lan: 'bridge', backend: 'overlay', 'backend.blog': 'overlay' };
  const resolve = (name: string) => resolveNetworkName(name, 'shop', (fullName) => types[fullName]);

  it.each([
    ['default', 'default.shop'],
    ['backend', 'backend.shop'],
    ['backend.shop', 'backend.shop'],
    ['lan', 'lan'],
    ['lan.default', 'lan'],
  ])('resolves %s to %s', (name, fullName) => expect(resolve(name)).toBe(fullName));

  it.each(['backend.default', 'default.default', 'backend.blog', 'missing.blog'])('rejects %s', (name) =>
    expect(() => resolve(name)).toThrow(`network ${name} is not in project shop`),
  );
});

describe('resolveImageName', () => {
  const images: Record<string, { isPublic?: boolean }> = {
    'ubuntu-24.04': { isPublic: true },
    base: { isPublic: true },
    'base@shop': {},
    secret: {},
    'secret@blog': {},
  };
  const resolve = (name: string) => resolveImageName(name, 'shop', (fullName) => images[fullName]);

  it.each([
    ['tiny', 'tiny'],
    ['debian-13-x86_64-1a2b3c4d', 'debian-13-x86_64-1a2b3c4d'],
    ['ubuntu-24.04', 'ubuntu-24.04'],
    ['base', 'base@shop'],
    ['base@default', 'base'],
    ['secret', 'secret@shop'],
  ])('resolves %s to %s', (name, fullName) => expect(resolve(name)).toBe(fullName));

  it.each(['secret@default', 'secret@blog', 'missing@blog'])('rejects %s', (name) =>
    expect(() => resolve(name)).toThrow(`image ${name} is not in project shop`),
  );
});
