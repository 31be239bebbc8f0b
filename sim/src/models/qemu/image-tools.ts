/** The models of `qemu-img` and `qemu-io`. */
import { parseArgs } from 'node:util';
import type { Process, Program } from '../../kernel/host';
import { sleep, world } from '../../kernel/world';
import { unmodeled } from '../../node/unmodeled';
import { type Disk, describeFailure, Image } from './images';
import { RbdDisk } from './rbd-disk';

const TEXT = { type: 'string' } as const;
const FLAG = { type: 'boolean' } as const;
const IMG_OPTIONS = { f: TEXT, c: TEXT, d: TEXT, a: TEXT, output: TEXT, q: FLAG, 'image-opts': FLAG };

const unknownCommand = ({ argv }: Process): Error => unmodeled(argv.join(' '));

/** Creates a program that prints its errors as QEMU's programs do, and then exits with status 1. */
export const reportingFailures =
  (run: (self: Process) => Promise<unknown>): Program =>
  (self) =>
    run(self).catch((error: unknown) => {
      self.stderr.write(`${self.name}: ${describeFailure(error)}\n`);
      return 1;
    });

const parseImgArguments = (self: Process) => {
  try {
    return parseArgs({ args: self.argv.slice(1), options: IMG_OPTIONS, allowPositionals: true });
  } catch (cause) {
    throw Object.assign(unknownCommand(self), { cause });
  }
};

const open = async (path: string, format: string | undefined, flag?: string): Promise<Disk> =>
  path.startsWith('json:') ? RbdDisk.open(JSON.parse(path.slice('json:'.length)).file) : new Image(path, format, flag);

/** Opens the argument of `--image-opts`. */
const openOptions = async (text: string): Promise<Disk> => {
  const options = Object.fromEntries(text.split(',').map((pair) => pair.split('=')));
  if (options['file.driver'] === 'rbd')
    return RbdDisk.open({ conf: options['file.conf'], image: options['file.image'] });
  if (!/^driver=\w+,file\.driver=file,file\.filename=[^,]+$/.test(text)) throw unmodeled(`the image ${text}`);
  return new Image(options['file.filename'], options.driver);
};

export const runQemuImg = reportingFailures(async (self) => {
  // The product takes any message other than "Unknown driver" to mean that the driver is installed.
  if (self.argv.at(-1) === 'driver=rbd') return self.stderr.write("qemu-img: Parameter 'pool' is missing\n");
  const { values, positionals } = parseImgArguments(self);
  const [command, file = '', size] = positionals;
  if (!/^\d*$/.test(size ?? '')) throw unknownCommand(self);
  const image = await (values['image-opts']
    ? openOptions(file)
    : open(file, values.f, command === 'create' ? 'w+' : 'r+'));
  if (command === 'info' && values.output === 'json')
    return self.stdout.write(JSON.stringify(image.requireUnlocked('shared "write"').describe()));
  image.lock();
  await sleep(world.random.between(5, 50));
  await image.waitForFlush();
  if (command === 'create') image.write({ sizeBytes: Number(size), counter: 0, snapshots: [] });
  else if (command === 'resize') image.resize(Number(size));
  else if (command === 'snapshot' && values.c !== undefined) image.createSnapshot(values.c);
  else if (command === 'snapshot' && values.d !== undefined) image.deleteSnapshot(values.d);
  else if (command === 'snapshot' && values.a !== undefined) image.revert(values.a);
  else throw unknownCommand(self);
  return 0;
});

/** The product uses `qemu-io -f FORMAT -c COMMAND… FILE` only to test and to hold locks. */
export const runQemuIo = reportingFailures(async (self) => {
  const { argv } = self;
  new Image(argv.at(-1) ?? '', argv[2]).lock();
  for (const command of argv.filter((_, index) => argv[index - 1] === '-c')) {
    if (command.startsWith('sleep ')) await sleep(Number(command.slice('sleep '.length)));
    else if (command === 'is-held') self.stderr.write(`command "${command}" not found\n`);
    else if (command !== 'quit') throw unknownCommand(self);
  }
});
