import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { describe, expect, it } from 'vitest';
import { anchorOf, anchorsOf, blocksOf, linksOf, readDocuments } from './documents.mjs';
import { root } from './paths.mjs';

const documents = readDocuments();

describe('the documents', () => {
  it.each([...documents].map(([path, text]) => ({ path, text })))(
    '$path leads nowhere that is not there',
    ({ path, text }) => {
      const broken = linksOf(text).filter((target) => {
        if (/^[a-z]+:/.test(target)) return false;
        const [file, anchor] = target.split('#');
        const there = file === '' ? path : normalize(join(dirname(path), file));
        if (!existsSync(join(root, there))) return true;
        return anchor !== undefined && !anchorsOf(documents.get(there) ?? '').includes(anchor);
      });
      expect(broken).toEqual([]);
    },
  );

  it('are all listed in the index, docs/README.md, except for design decisions', () => {
    const listed = linksOf(documents.get('docs/README.md') ?? '').map((target) => normalize(join('docs', target)));
    const pages = [...documents.keys()].filter((path) => /^docs\/(?!README|decisions)/.test(path));
    expect(pages.filter((path) => !listed.includes(path))).toEqual([]);
  });

  it('start with a title and an introductory paragraph', () => {
    for (const [path, text] of documents) {
      if (!/^docs\/(?:getting-started|concepts|guides|troubleshooting)\//.test(path)) continue;
      const withoutComments = text.replace(/<!--[\s\S]*?-->\n+/g, '');
      expect(withoutComments, path).toMatch(/^# .+\n\n(?!#|\||- |\d+\. |>|```|!\[)\S/);
    }
  });

  it('show at least one command or configuration in each how-to guide', () => {
    for (const [path, text] of documents) {
      if (!path.startsWith('docs/guides/')) continue;
      expect(
        blocksOf(text).filter(({ language }) => language === 'sh' || language === 'yaml').length,
        path,
      ).toBeGreaterThan(0);
    }
  });
});

describe('what the documents name', () => {
  const named = (pattern) => [
    ...new Set(
      [...documents].flatMap(([path, text]) => [...text.matchAll(pattern)].map(([, name]) => `${name} in ${path}`)),
    ),
  ];

  it('is a route, where it is an address of the API', () => {
    const routes = [...(documents.get('docs/reference/access.md') ?? '').matchAll(/`[A-Z]+ \/v1\/([^`]+)`/g)].map(
      ([, route]) => route.split('/'),
    );
    const isThere = (address) => {
      const parts = address.split(' in ')[0].split('/');
      // A key holds slashes itself.
      const fits = (route, part, index) =>
        index >= route.length ? route.at(-1) === '{key}' : route[index].startsWith('{') || route[index] === part;
      return routes.some((route) => parts.every((part, index) => fits(route, part, index)));
    };
    expect(routes.length).toBeGreaterThan(50);
    expect(named(/\/v1\/([a-z][^\s`"'|)?,;:*…]*)/g).filter((address) => !isThere(address))).toEqual([]);
  });

  it('is a script of package.json, where npm runs it', () => {
    const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
    expect(named(/npm run ([a-z:]+)/g).filter((name) => !(name.split(' in ')[0] in scripts))).toEqual([]);
  });
});

describe('a heading', () => {
  it.each([
    ['What is prevented, and what is not', 'what-is-prevented-and-what-is-not'],
    ['`quorated` & [others](x.md)', 'quorated--others'],
    ['Signs of life', 'signs-of-life'],
  ])('%s has the anchor that GitHub gives it', (heading, anchor) => {
    expect(anchorOf(heading)).toBe(anchor);
  });
});
