/**
 * Creates VMs from the image catalog on one real replica that is also a node. A local server with Debian's layout
 * serves the tiny guest. The tests run in order and share the cluster.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { appendFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { killQemusUnder } from '@quorate/agent/testing/test-node';
import type { Vm } from '@quorate/core/api/vms';
import {
  createHost,
  createQuoratedHarness,
  type Host,
  type QuoratedHarness,
} from '@quorate/daemon/cli/testing/quorated';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runCommand } from './testing/run-command';

const ADDRESS = '127.0.52.87';
/** The node may forward three ports, and the mirror occupies the first. */
const MIRROR_PORT = 23_000;
const MIRROR = `http://${ADDRESS}:${MIRROR_PORT}`;
const KEY = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBERERERERERERERERERERERERERERERERERERERERER ada@laptop\n';
const FILE = 'debian-13-generic-amd64.qcow2';

let quorated: QuoratedHarness;
let host: Host;
let keyFile: string;
const files = new Map<string, Buffer | string>();
let downloads = 0;

/** Like Debian's server, this one redirects the requests for images to another location. */
const mirror = createServer(({ url = '' }, response) => {
  if (url === `/debian/trixie/latest/${FILE}`) return void response.writeHead(302, { location: '/pool/image' }).end();
  const body = files.get(url);
  if (body === undefined) return void response.writeHead(404).end();
  if (url === '/pool/image') downloads += 1;
  response.end(body);
});
const buildImage = (build: number) => Buffer.concat([tinyGuestImage(), Buffer.alloc(512, build)]);
/** Publishes the checksum of one build, and returns the image name that the build gets. */
const publish = (build: number, content = buildImage(build)): string => {
  const digest = createHash('sha512').update(buildImage(build)).digest('hex');
  files.set('/debian/trixie/latest/SHA512SUMS', `${digest}  ${FILE}\n`).set('/pool/image', content);
  return `debian-13-x86_64-${digest.slice(0, 8)}`;
};

const quorate = (line: string) =>
  runCommand(['--socket', join(host.dataDir, 's'), ...line.split(' ')], { now: Date.now });
const outputOf = async (line: string): Promise<string> => {
  const { status, out, err } = await quorate(line);
  if (status !== 0) throw new Error(`quorate ${line} exited with ${status}: ${err}`);
  return out;
};
const getVm = async (name: string): Promise<Vm> => JSON.parse(await outputOf(`vm show ${name} --json`));

describe.skipIf(installedQemu === null || process.arch !== 'x64')('the image catalog', () => {
  beforeAll(async () => {
    await once(mirror.listen(MIRROR_PORT, ADDRESS), 'listening');
    quorated = await createQuoratedHarness();
    host = await createHost(quorated.directory, { name: 'n1', address: ADDRESS });
    const node = `{ enabled: true, accel: tcg, forward_address: ${ADDRESS}, forward_ports: 23000-23002 }`;
    await appendFile(host.configFile, `node: ${node}\nworkers: { http_allow_local: true }\n`);
    keyFile = join(quorated.directory, 'id_ed25519.pub');
    await writeFile(keyFile, KEY);
    await quorated.serve(host.configFile).ready();
    await host.call('mutation', 'access.init', { userName: 'ada', password: 'a password that is long enough' });
    await outputOf(`image catalog set debian --url ${MIRROR}/debian`);
  });
  afterAll(async () => {
    mirror.close();
    killQemusUnder(quorated.directory);
    await quorated.remove();
  });

  it('leaves no VM and no image behind if the download does not match the checksum', async () => {
    publish(1, buildImage(2));
    expect((await quorate('vm create web --image debian/13')).err).toMatch(/checksum|SHA-512/);
    expect(JSON.parse(await outputOf('vm list --json')).items).toEqual([]);
    expect(await outputOf('image list')).not.toContain('debian');
  });

  it('downloads an image once for concurrent VMs, and prints ssh commands with free ports', async () => {
    const image = publish(1);
    downloads = 0;
    const [printed] = await Promise.all([
      outputOf(`vm create web --image debian/13 --ssh-key ${keyFile} --forward-ssh`),
      outputOf(`vm create db --image debian/13 --ssh-key ${keyFile} --forward-ssh --user ada --no-start`),
    ]);
    const [web, db] = await Promise.all([getVm('web'), getVm('db')]);
    expect(downloads).toBe(1);
    expect(web).toMatchObject({
      spec: { memory: '1GiB' },
      status: { state: 'running', disks: [{ image, sizeBytes: 10 * 2 ** 30 }] },
    });
    expect([web.status.ssh?.port, db.status.ssh?.port].sort()).toEqual([23_001, 23_002]);
    expect(printed).toContain(`  ssh -p ${web.status.ssh?.port} debian@${ADDRESS}\n`);
    expect(await outputOf('vm show db')).toContain(`ssh -p ${db.status.ssh?.port} ada@${ADDRESS}`);
    const socket = connect(web.status.ssh?.port ?? 0, ADDRESS);
    await once(socket, 'connect');
    socket.destroy();
  });

  it('uses the downloaded build without the mirror, and prints a command that needs no port', {
    tags: ['extended'],
  }, async () => {
    files.clear();
    expect(await outputOf(`vm create third --image debian/13 --ssh-key ${keyFile} --no-start`)).toContain(
      'quorate ssh ',
    );
  });

  it('fetches a newer build for new VMs, and keeps the build of existing VMs', { tags: ['extended'] }, async () => {
    const older = publish(1);
    expect(await outputOf('image fetch debian/13')).toContain('already has the latest build');
    const newer = publish(2);
    expect(await outputOf('image fetch debian/13')).toContain(`as image ${newer}`);
    await outputOf('vm create fourth --image debian/13 --no-start');
    expect((await getVm('fourth')).status.disks[0]?.image).toBe(newer);
    expect((await getVm('web')).status.disks[0]?.image).toBe(older);
  });

  it.each([
    ['vm create other --image debain/13', 'Did you mean debian/13?'],
    ['vm create other --image debian/trixie', 'Did you mean debian/13?'],
    ['vm create other --image ubuntu-24.04', 'Did you mean ubuntu/24.04?'],
    ['vm create other --image alma', 'Did you mean almalinux/10 or almalinux/9?'],
    ['vm create other --image debian/12', 'bookworm/latest/SHA512SUMS responded with status 404'],
    ['image catalog delete ubuntu --yes', 'Built-in catalogs cannot be deleted'],
  ])('explains why "%s" fails', async (line, message) => {
    expect((await quorate(line)).err.replaceAll(/\s+/g, ' ')).toContain(message);
  });

  it('creates a VM from a custom catalog, and audits changes of catalogs', { tags: ['extended'] }, async () => {
    const file = join(quorated.directory, 'images.yaml');
    const sources = '{ x86_64: { files: [base-*.img], checksums: SUMS } }';
    await writeFile(file, `- { version: base, title: Base, defaults: { cpus: 2 }, sources: ${sources} }\n`);
    const digest = createHash('sha256').update(buildImage(3)).digest('hex');
    files.set('/corp/SUMS', `SHA256 (base-7.img) = ${digest}\n`).set('/corp/base-7.img', buildImage(3));
    await outputOf(`image catalog set corp --url ${MIRROR}/corp/ --file ${file}`);
    await outputOf('vm create custom --image corp/base --no-start');
    expect((await getVm('custom')).spec).toMatchObject({ cpus: 2, disks: [{ size: expect.any(String) }] });
    expect(await outputOf('image catalog list')).toMatch(
      /debian\/13 .* mirror .*\(x86_64\)[\s\S]*corp\/base .* custom/,
    );
    await outputOf('image catalog delete corp --yes');
    expect(await outputOf('image catalog list')).not.toContain('corp');
    expect(await outputOf('cluster audit list --json')).toMatch(/imageCatalogs\.delete[\s\S]*imageCatalogs\.set/);
  });
});
