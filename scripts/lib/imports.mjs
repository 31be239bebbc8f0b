// Finds what a source file imports and which file of the repository that is.
import { posix } from 'node:path';
import { parseSync, Visitor } from 'oxc-parser';
import { findSourceDir } from './layers.mjs';

/**
 * @typedef {object} Import
 * @property {string} target The module specifier, such as `../kit/clock`.
 * @property {string[]} names The imported or re-exported names, without default and namespace imports.
 * @property {boolean} typeOnly True if the whole import is a type import.
 * @property {boolean} isDynamic True for calls of `import()` and `require()`.
 * @property {number} offset The position in the source, in UTF-16 code units.
 */

/**
 * Parses a JavaScript or TypeScript file and returns its imports and string literals. Imports include re-exports,
 * `import()` types, and calls of `import()` and `require()` with a constant specifier.
 *
 * @param {string} path The file's path. Its extension selects the syntax.
 * @param {string} text The file's content.
 * @returns {{ imports: Import[], literals: { value: string, offset: number }[], syntaxErrors: string[] }}
 *   The value of a template literal is its text up to the first substitution.
 */
export function parseSource(path, text) {
  const { program, errors } = parseSync(path, text);
  const imports = [];
  const literals = [];
  const addImport = (node, source, details) => {
    if (typeof source?.value !== 'string') return;
    const defaults = { names: [], typeOnly: false, isDynamic: false };
    imports.push({ ...defaults, ...details, target: source.value, offset: node.start });
  };
  const addStatement = (node) => {
    const names = (node.specifiers ?? [])
      .filter(({ type }) => type === 'ImportSpecifier' || type === 'ExportSpecifier')
      .map(({ imported, local }) => (imported ?? local).name);
    addImport(node, node.source, { names, typeOnly: (node.importKind ?? node.exportKind) === 'type' });
  };
  new Visitor({
    ImportDeclaration: addStatement,
    ExportAllDeclaration: addStatement,
    ExportNamedDeclaration: addStatement,
    TSImportType: (node) => addImport(node, node.source, { typeOnly: true }),
    ImportExpression: (node) => addImport(node, node.source, { isDynamic: true }),
    CallExpression: (node) => {
      if (node.callee.name === 'require') addImport(node, node.arguments[0], { isDynamic: true });
    },
    Literal: ({ value, start }) => {
      if (typeof value === 'string') literals.push({ value, offset: start });
    },
    TemplateLiteral: ({ quasis, start }) => literals.push({ value: quasis[0].value.raw, offset: start }),
  }).visit(program);
  return { imports, literals, syntaxErrors: errors.map(({ message }) => message) };
}

/**
 * Resolves an import to a source file of the repository. Returns undefined for third-party packages and for files that
 * are not sources.
 *
 * @param {{ from: string, target: string, has: (path: string) => boolean }} options Paths are relative to the
 *   repository and use forward slashes.
 * @returns {string | undefined}
 */
export function resolveImport({ from, target, has }) {
  const base = basePath(from, target);
  if (base === undefined) return undefined;
  return [base, `${base}.ts`, `${base}.tsx`, `${base}/index.ts`, `${base}/index.tsx`].find(has);
}

/** The entries of the daemon's package.json that do not follow the pattern `./*`. */
const NAMED_EXPORTS = {
  '@quorate/daemon/router': 'apps/daemon/src/api/router',
};

function basePath(from, target) {
  if (target.startsWith('.')) return posix.normalize(posix.join(posix.dirname(from), target));
  if (target.startsWith('@/') && from.startsWith('apps/web/')) return target.replace('@/', 'apps/web/src/');
  const [scope, workspace, ...path] = target.split('/');
  if (scope !== '@quorate') return undefined;
  return NAMED_EXPORTS[target] ?? `${findSourceDir(workspace)}/${path.join('/')}`;
}
