import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { describe, expect, it } from 'vitest';
import { findAnchors, findCodeBlocks, findLinks, readDocuments, toAnchor } from './documents.mjs';
import { root } from './paths.mjs';

const documents = readDocuments();

const MAX_HAND_WRITTEN_WORDS = 90_000;
/** The pages that tests generate from the source. */
const GENERATED_PAGES = [
  'docs/concepts/failure-scenarios.md',
  'docs/troubleshooting/README.md',
  ...['access', 'api', 'cli', 'config', 'errors', 'exit-reasons', 'metrics', 'opentofu', 'quorated'].map(
    (name) => `docs/reference/${name}.md`,
  ),
];

describe('the Markdown documents', () => {
  it.each([...documents].map(([path, text]) => ({ path, text })))('$path has no broken links', ({ path, text }) => {
    const broken = findLinks(text).filter((target) => {
      if (/^[a-z]+:/.test(target)) return false;
      const [file, anchor] = target.split('#');
      const targetPath = file === '' ? path : normalize(join(dirname(path), file));
      if (!existsSync(join(root, targetPath))) return true;
      return anchor !== undefined && !findAnchors(documents.get(targetPath) ?? '').includes(anchor);
    });
    expect(broken).toEqual([]);
  });

  it('are all listed in the index, docs/README.md, except for design decisions', () => {
    const listed = findLinks(documents.get('docs/README.md') ?? '').map((target) => normalize(join('docs', target)));
    const pages = [...documents.keys()].filter((path) => /^docs\/(?!README|decisions)/.test(path));
    expect(pages.filter((path) => !listed.includes(path))).toEqual([]);
  });

  it('have at most 90,000 hand-written words in docs/, without the design decisions', () => {
    const words = [...documents]
      .filter(([path]) => /^docs\/(?!decisions\/)/.test(path) && !GENERATED_PAGES.includes(path))
      .flatMap(([, text]) => text.match(/\S+/g) ?? []);
    expect(words.length).toBeLessThanOrEqual(MAX_HAND_WRITTEN_WORDS);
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
        findCodeBlocks(text).filter(({ language }) => language === 'sh' || language === 'yaml').length,
        path,
      ).toBeGreaterThan(0);
    }
  });
});

describe('references in the documents', () => {
  const findMentions = (pattern) => [
    ...new Set(
      [...documents].flatMap(([path, text]) => [...text.matchAll(pattern)].map(([, name]) => `${name} in ${path}`)),
    ),
  ];

  it('mention only API routes that exist', () => {
    const routes = [...(documents.get('docs/reference/access.md') ?? '').matchAll(/`[A-Z]+ \/v1\/([^`]+)`/g)].map(
      ([, route]) => route.split('/'),
    );
    const routeExists = (address) => {
      const parts = address.split(' in ')[0].split('/');
      // A key can contain slashes, so `{key}` matches all remaining segments.
      const matchesSegment = (route, part, index) =>
        index >= route.length ? route.at(-1) === '{key}' : route[index].startsWith('{') || route[index] === part;
      return routes.some((route) => parts.every((part, index) => matchesSegment(route, part, index)));
    };
    expect(routes.length).toBeGreaterThan(50);
    expect(findMentions(/\/v1\/([a-z][^\s`"'|)?,;:*…]*)/g).filter((address) => !routeExists(address))).toEqual([]);
  });

  it('mention only npm scripts that exist', () => {
    const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
    expect(findMentions(/npm run ([a-z:-]+)/g).filter((name) => !(name.split(' in ')[0] in scripts))).toEqual([]);
  });
});

describe('toAnchor', () => {
  it.each([
    ['What is prevented, and what is not', 'what-is-prevented-and-what-is-not'],
    ['`quorated` & [others](x.md)', 'quorated--others'],
    ['Signs of life', 'signs-of-life'],
  ])('%s has the anchor that GitHub gives it', (heading, anchor) => {
    expect(toAnchor(heading)).toBe(anchor);
  });
});
