import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { providePinnedNode } from './node.mjs';
import { downloadNode, pinnedNode } from './node-release.mjs';

let directory;
beforeAll(() => {
  directory = mkdtempSync(join(tmpdir(), 'quorate-node-'));
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** Creates a Node.js installation whose executable has this content. */
function createInstallation(dir, content) {
  mkdirSync(join(dir, 'bin'), { recursive: true });
  writeFileSync(join(dir, 'bin/node'), content, { mode: 0o755 });
  writeFileSync(join(dir, 'LICENSE'), 'license');
}

describe('the download of Node.js', () => {
  const platform = `${process.platform}-${process.arch}`;
  const responses = new Map();
  let server;
  let url;

  function createArchive(topDir, content) {
    createInstallation(join(directory, topDir), content);
    return execFileSync('tar', ['-C', directory, '-cz', topDir]);
  }

  function publishRelease(version, content) {
    const topDir = `node-v${version}-${platform}`;
    responses.set(`/v${version}/${topDir}.tar.gz`, createArchive(topDir, content));
  }

  function publishPackage(version, content) {
    const name = `node-${platform}`;
    const versions = { [version]: { name, version, dist: { tarball: `${url}/${version}.tgz` } } };
    responses.set(`/${name}`, JSON.stringify({ name, versions, 'dist-tags': { latest: version } }));
    responses.set(`/${version}.tgz`, createArchive('package', content));
  }

  function download(version, dir) {
    vi.stubEnv('npm_config_cache', join(directory, `npm-cache-${version}`));
    const sha256 = { [platform]: createHash('sha256').update('genuine').digest('hex') };
    return downloadNode({ dir, releasesUrl: url, release: { version, sha256 } });
  }

  beforeAll(async () => {
    server = createServer(({ url: path }, response) => {
      response.writeHead(responses.has(path) ? 200 : 404).end(responses.get(path));
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    url = `http://127.0.0.1:${server.address().port}`;
    vi.stubEnv('no_proxy', '127.0.0.1');
    vi.stubEnv('npm_config_noproxy', '127.0.0.1');
    vi.stubEnv('npm_config_offline', 'false');
    vi.stubEnv('npm_config_registry', url);
  });
  afterAll(() => {
    vi.unstubAllEnvs();
    server.close();
  });

  it("unpacks the Node.js project's archive", async () => {
    publishRelease('1.0.0', 'genuine');
    const dir = join(directory, 'from-project');
    await download('1.0.0', dir);
    expect(readdirSync(dir, { recursive: true }).sort()).toEqual(['LICENSE', 'bin', 'bin/node']);
  });

  it('uses the configured npm registry if the archive has another executable', async () => {
    publishRelease('2.0.0', 'tampered');
    publishPackage('2.0.0', 'genuine');
    const dir = join(directory, 'from-npm');
    await download('2.0.0', dir);
    expect(readFileSync(join(dir, 'bin/node'), 'utf8')).toBe('genuine');
  });

  it('reports why each source failed, and leaves no files behind', async () => {
    publishPackage('3.0.0', 'tampered');
    await expect(download('3.0.0', join(directory, 'failed/node'))).rejects.toThrow(/404.*; npm: .* was expected/);
    expect(readdirSync(join(directory, 'failed'))).toEqual([]);
  });

  it('rejects a platform that has no pinned build', async () => {
    const release = { version: '1.0.0', sha256: {} };
    await expect(downloadNode({ dir: join(directory, 'none'), release })).rejects.toThrow('no build is pinned');
  });
});

describe('the choice of Node.js', () => {
  const fallback = `continuing with the installed Node.js ${process.versions.node}`;

  it('downloads the pinned version only once', async () => {
    const dir = join(directory, 'working');
    const download = vi.fn(async () => createInstallation(dir, `#!/bin/sh\necho v${pinnedNode.version}\n`));
    const options = { log: vi.fn(), dir, download };
    expect(await providePinnedNode(options)).toBe(join(dir, 'bin/node'));
    expect(await providePinnedNode(options)).toBe(join(dir, 'bin/node'));
    expect(download).toHaveBeenCalledTimes(1);
  });

  it('continues with the installed version if the download fails', async () => {
    const log = vi.fn();
    const download = () => Promise.reject(new Error('the disk is full'));
    expect(await providePinnedNode({ log, dir: join(directory, 'missing'), download })).toBeUndefined();
    expect(log).toHaveBeenCalledWith(expect.stringContaining('the disk is full'));
    expect(log).toHaveBeenLastCalledWith(fallback);
  });

  it('names the missing library if it may not install packages', async () => {
    const dir = join(directory, 'without-library');
    createInstallation(dir, '#!/bin/sh\necho "error while loading shared libraries: libatomic.so.1" >&2; exit 127\n');
    const log = vi.fn();
    vi.stubEnv('SKIP_SYSTEM_PACKAGES', '1');
    await providePinnedNode({ log, dir }).finally(() => vi.unstubAllEnvs());
    expect(log).toHaveBeenCalledWith(expect.stringContaining('Install the package libatomic1'));
  });

  it('continues with the installed version if the downloaded build does not run', async () => {
    const dir = join(directory, 'broken');
    createInstallation(dir, '#!/missing/loader\n');
    const options = { log: vi.fn(), dir, download: vi.fn() };
    expect(await providePinnedNode(options)).toBeUndefined();
    expect(options.download).not.toHaveBeenCalled();
    expect(options.log).toHaveBeenLastCalledWith(fallback);
  });
});
