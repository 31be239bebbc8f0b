/**
 * What Quorate relies on in Node.js and Linux. `system.sim.ts` runs these cases on the simulator's replacements, and
 * `system.test.ts` on the real ones. Each case gets an empty directory.
 */
import assert from 'node:assert/strict';
import { createHash, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs/promises';
import net from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import tls from 'node:tls';
import { exec } from '@quorate/kit/exec';
import { acquireLock } from '@quorate/kit/file-lock';
import { createRandom } from '../kernel/random';
import { createCertificates } from './certificates';

const toCode = (error: NodeJS.ErrnoException) => error.code;
const PATHS = ['a', 'b', 'a/x', 'a/y', 'b/x', 'a/x/z'];
/** The digest of `runFileOperations` on Linux 6 with ext4. */
const FILE_OPERATIONS_DIGEST = 'f339cf08c35c051d2db5a33c405db854aa5e597a';

/** Runs a fixed sequence of random operations, and returns one line with the result of each. */
const runFileOperations = async (directory: string): Promise<string[]> => {
  const random = createRandom(1, 'files');
  const operations: Record<string, (path: string, other: string) => Promise<unknown>> = {
    append: (path) => fs.appendFile(path, '+'),
    create: (path) => fs.writeFile(path, 'new', { flag: 'wx' }),
    list: async (path) => (await fs.readdir(path, { recursive: true })).sort(),
    mkdir: (path) => fs.mkdir(path),
    mkdirs: (path) => fs.mkdir(path, { recursive: true }).then(Boolean),
    read: (path) => fs.readFile(path, 'hex'),
    remove: async (path) => (await fs.lstat(path)) && fs.rm(path, { recursive: true }),
    rename: async (path, other) =>
      other.startsWith(`${path}/`) || path.startsWith(`${other}/`) || fs.rename(path, other),
    rmdir: (path) => fs.rmdir(path),
    stat: (path) => fs.stat(path).then((stats) => stats.isDirectory() || stats.size),
    truncate: (path) => fs.truncate(path, 5),
    unlink: (path) => fs.unlink(path),
    write: (path) => fs.writeFile(path, 'text'),
  };
  const lines: string[] = [];
  for (let count = 0; count < 3_000; count += 1) {
    const [name, run] = random.pick(Object.entries(operations));
    const [path = '', other = ''] = [0, 1].map(() => random.pick(PATHS));
    const result = await run(join(directory, path), join(directory, other)).catch(toCode);
    lines.push(`${name} ${path} ${other}: ${result}`);
  }
  return lines;
};

const listen = async (server: net.Server): Promise<number> => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as net.AddressInfo).port;
};

export const systemContract: Record<string, (directory: string) => Promise<void>> = {
  'gives the same results and errors for 3,000 file operations': async (directory) => {
    const lines = await runFileOperations(directory);
    assert.equal(createHash('sha1').update(lines.join('\n')).digest('hex'), FILE_OPERATIONS_DIGEST);
  },
  'keeps an open file after it was replaced, and follows symbolic links': async (directory) => {
    const [file = '', other = '', link = ''] = ['file', 'other', 'link'].map((name) => join(directory, name));
    await Promise.all([fs.writeFile(file, 'old'), fs.writeFile(other, 'new'), fs.symlink('file', link)]);
    const handle = await fs.open(link, 'r+');
    await fs.rename(other, file);
    await handle.write(Buffer.from('!'), 0, 1, 4);
    assert.equal(await text(handle.createReadStream()), 'old\0!');
    assert.equal(await fs.readFile(link, 'utf8'), 'new');
  },
  'identifies a process through /proc, and reports a missing program': async (directory) => {
    const lock = await acquireLock(join(directory, 'lock'));
    await assert.rejects(acquireLock(join(directory, 'lock')), { code: 'DATA_DIR_LOCKED' });
    await lock.release();
    await assert.rejects(exec(join(directory, 'missing'), []), { code: 'UNSUPPORTED' });
  },
  'delivers data before the end of a connection, and refuses connections after a close': async () => {
    const server = net.createServer({ allowHalfOpen: true }, (socket) => socket.pipe(socket));
    const port = await listen(server);
    await assert.rejects(once(net.createServer().listen(port, '127.0.0.1'), 'listening'), { code: 'EADDRINUSE' });
    assert.equal(await text(net.connect(port, '127.0.0.1').end('echo')), 'echo');
    await once(server.close(), 'close');
    await assert.rejects(once(net.connect(port, '127.0.0.1'), 'connect'), { code: 'ECONNREFUSED' });
  },
  'verifies the issuer, the dates and the name of certificates in both directions': async () => {
    const own = await createCertificates('own');
    const foreign = await createCertificates('foreign');
    const expired = await createCertificates('expired', Date.now() - 3 * 86_400_000);
    assert.ok(new X509Certificate(own.certPem).verify(new X509Certificate(own.caPem).publicKey));
    const exchange = async (served: typeof own, client: tls.ConnectionOptions): Promise<unknown> => {
      const options = {
        cert: served.certPem,
        key: served.keyPem,
        ca: own.caPem,
        requestCert: true,
        rejectUnauthorized: false,
      };
      const server = tls.createServer(options, (socket) => socket.on('error', toCode).end(String(socket.authorized)));
      const socket = tls.connect({ host: '127.0.0.1', port: await listen(server), ca: served.caPem, ...client });
      return text(socket)
        .catch(toCode)
        .finally(() => server.close());
    };
    assert.equal(await exchange(own, { cert: own.certPem, key: own.keyPem }), 'true');
    assert.equal(await exchange(own, { cert: foreign.certPem, key: foreign.keyPem }), 'false');
    assert.equal(await exchange(foreign, { ca: own.caPem }), 'UNABLE_TO_VERIFY_LEAF_SIGNATURE');
    assert.equal(await exchange(expired, {}), 'CERT_HAS_EXPIRED');
    assert.equal(await exchange(own, { servername: 'other.example' }), 'ERR_TLS_CERT_ALTNAME_INVALID');
  },
};
