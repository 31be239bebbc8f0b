/** The program `rbd`. Clones have no model. */
import type { Process, Program } from '../../kernel/host';
import { unmodeled } from '../../node/unmodeled';
import { connect } from './connect';
import { CephError, type Pool, type RbdImage } from './pool';

type Arguments = { readonly name: string; readonly newName: string; readonly sizeBytes: number };
/** Returns the output, or an error. */
type Command = (pool: Pool, args: Arguments) => object | undefined;

const missing = (): CephError => new CephError('ENOENT', 'error opening image');
const existing = (): CephError => new CephError('EEXIST', 'error creating image');
const withImage =
  (run: (image: RbdImage, pool: Pool, args: Arguments) => ReturnType<Command>): Command =>
  (pool, args) => {
    const image = pool.images.get(args.name);
    return image === undefined ? missing() : run(image, pool, args);
  };

const COMMANDS: Readonly<Record<string, Command>> = {
  'pool init': ({ ceph }) => void Object.assign(ceph.pool ?? {}, { isInitialized: true }),
  ls: ({ images }) => [...images.keys()],
  'ls --long': ({ images }) => [...images].map(([image, { data }]) => ({ image, size: data.sizeBytes })),
  du: ({ images }) => ({ images: [...images.keys()].map((name) => ({ name, used_size: 0 })) }),
  info: withImage(({ data }) => ({ size: data.sizeBytes })),
  children: withImage(() => undefined),
  create: ({ images }, { name, sizeBytes }) =>
    images.has(name)
      ? existing()
      : void images.set(name, { data: { sizeBytes, counter: 0, snapshots: [] }, watchers: new Set() }),
  resize: withImage((image, _, { sizeBytes }) => void Object.assign(image, { data: { ...image.data, sizeBytes } })),
  rename: withImage((image, { images }, { name, newName }) =>
    images.has(newName) ? existing() : void images.set(newName, image).delete(name),
  ),
  'snap purge': withImage((image) => void Object.assign(image, { data: { ...image.data, snapshots: [] } })),
  rm: withImage((_, pool, { name }) =>
    pool.listWatchers(name).length > 0
      ? new CephError('EBUSY', 'image still has watchers')
      : void pool.images.delete(name),
  ),
};

/** The exit status is the error number. */
export const runRbd: Program = (self) =>
  runCommand(self).catch((error: unknown) => {
    if (!(error instanceof CephError)) throw error;
    self.stderr.write(`rbd: ${error.step}: (${error.errno}) ${error.reason}\n`);
    return error.errno;
  });

const runCommand = async ({ argv, stdout }: Process): Promise<undefined> => {
  const line = argv.slice(1).join(' ');
  const words = line.replace(/--(conf|id|pool|namespace) \S*|--(no-progress|\S+=\S+)/g, '').match(/\S+/g) ?? [];
  const prefix = [words.slice(0, 2).join(' '), `${words[0]}`].find((candidate) => candidate in COMMANDS) ?? '';
  const command = COMMANDS[prefix];
  if (command === undefined) throw unmodeled(`rbd ${line}`);
  const [name = '', newName = ''] = words.flatMap((word) => word.split('/').slice(1));
  const sizeBytes = Number(/--size=(\d+)B/.exec(line)?.[1]);
  const client = await connect(argv[argv.indexOf('--conf') + 1] ?? '');
  const { pool } = client;
  const output = await pool.request(client, name || 'rbd_directory', () => command(pool, { name, newName, sizeBytes }));
  if (output instanceof CephError) throw output;
  if (line.includes('--format=json')) stdout.write(JSON.stringify(output));
};
