// `npm run generate:provider`: generates the Go client of the OpenTofu provider from the OpenAPI document. With
// `--check`, the script changes nothing, and fails if the client is outdated.
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter, join, relative } from 'node:path';
import { pathToFileURL } from 'node:url';
import { etcdBin, root, stateDir } from './lib/paths.mjs';

const apiDir = join(root, 'integrations/terraform-provider-quorate/internal/api');
const clientFile = join(apiDir, 'client.gen.go');
const workDir = join(stateDir, 'provider');

/** Bundles the daemon's routes, so that the document can be built without a running replica. */
async function buildDocument() {
  const { build } = await import('esbuild');
  const outfile = join(workDir, 'openapi.mjs');
  await build({
    entryPoints: [join(root, 'apps/daemon/src/api/rest/openapi.ts')],
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
    banner: { js: "const require = (await import('node:module')).createRequire(import.meta.url);" },
  });
  return (await import(pathToFileURL(outfile))).openApiDocument();
}

/** Omits descriptions and enumerations, so that a reworded sentence or a new error code does not change the client. */
function omitVolatile(key, value) {
  const isText = (key === 'description' || key === 'summary') && typeof value === 'string';
  return isText || key === 'enum' || key === 'const' ? undefined : value;
}

mkdirSync(workDir, { recursive: true });
const documentFile = join(workDir, 'openapi.json');
writeFileSync(documentFile, JSON.stringify(await buildDocument(), omitVolatile));
const client = execFileSync('go', ['tool', 'oapi-codegen', '-config', 'oapi-codegen.yaml', documentFile], {
  cwd: apiDir,
  env: { ...process.env, CGO_ENABLED: '0', PATH: `${etcdBin}${delimiter}${process.env.PATH}` },
  encoding: 'utf8',
});
if (!process.argv.includes('--check')) {
  writeFileSync(clientFile, client);
  process.stdout.write(`Wrote ${relative(root, clientFile)}\n`);
} else if (readFileSync(clientFile, 'utf8') !== client) {
  process.stderr.write(`${relative(root, clientFile)} is outdated. Run "npm run generate:provider".\n`);
  process.exitCode = 1;
}
