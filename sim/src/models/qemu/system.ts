/** The model of `qemu-system-x86_64`. */
import { rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { type Process, runForever } from '../../kernel/host';
import { sleep, world } from '../../kernel/world';
import { connect, type Socket } from '../../node/net';
import { unmodeled } from '../../node/unmodeled';
import { createDeviceCommands, createDiskCommands, createPowerCommands } from './commands';
import { Guest, guests } from './guests';
import { reportingFailures } from './image-tools';
import { Image } from './images';
import { Migration } from './migration';
import { createMonitor, VERSION } from './monitor';
import { isRbdNode, type NodeOptions, Vm } from './vm';

const FLAGS = ['-S', '-nodefaults', '-no-user-config'];
const MODELED_OPTIONS = '-name -uuid -pidfile -qmp -chardev -blockdev -device -incoming'.split(' ');
/** The options that change nothing that a simulation could observe. */
const IGNORED_OPTIONS =
  '-m -smp -cpu -accel -machine -global -rtc -boot -action -display -vnc -serial -netdev -sandbox -runas'.split(' ');

/** Returns a function that lists the values of an option. */
const parseOptions = ({ argv }: Process): ((name: string) => string[]) => {
  const words = argv.slice(1).filter((word) => !FLAGS.includes(word));
  for (const name of words.filter((_, index) => index % 2 === 0))
    if (!MODELED_OPTIONS.includes(name) && !IGNORED_OPTIONS.includes(name)) throw unmodeled(`QEMU's option ${name}`);
  return (name) => words.filter((_, index) => words[index - 1] === name);
};

const listen = (path: string, accept: (socket: Socket) => void): void => {
  rmSync(path, { force: true });
  createServer((socket) => accept(socket as unknown as Socket)).listen(path);
};

const writePidFile = (self: Process, path: string): void => {
  // QEMU locks this file too.
  new Image(path, 'raw', 'a').lock();
  writeFileSync(path, `${self.pid}\n`);
};

/** The guest prints to its serial console, but nothing reads input. */
const openCharacterDevice = (vm: Vm, option: string): void => {
  const { id, path = '', logfile } = Object.fromEntries(option.split(',').map((pair) => pair.split('=')));
  vm.consoleLog ??= logfile ?? null;
  listen(path, (socket) => socket.on('error', () => undefined).on('data', () => unmodeled(`input for ${id}`)));
};

export const runQemuSystem = reportingFailures(async (self) => {
  if (self.argv[1] === '--version')
    return self.stdout.write(`QEMU emulator version ${Object.values(VERSION.qemu).join('.')}\n`);
  if (self.argv.slice(1).join(' ') === '-machine help')
    return self.stdout.write('Supported:\npc-q35-7.2 Standard PC\n');
  const list = parseOptions(self);
  const [id] = list('-uuid');
  const [incoming] = list('-incoming');
  const vm = new Vm();
  const migration = new Migration(vm);
  const commands = {
    ...createPowerCommands(vm),
    ...createDeviceCommands(vm),
    ...createDiskCommands(vm),
    ...migration.createCommands(),
  };
  self.signalHandlers.set('SIGTERM', () => {
    for (const path of list('-pidfile')) rmSync(path, { force: true });
    self.terminate({ code: 0, signal: null });
  });
  for (const path of list('-pidfile')) writePidFile(self, path);
  await sleep(world.random.between(20, 200));
  const nodes = list('-blockdev').map((option): NodeOptions => JSON.parse(option));
  for (const node of nodes.filter(isRbdNode)) await vm.addRbdNode(node);
  for (const option of list('-qmp')) {
    const [path = '', mode] = option.slice('unix:'.length).split(',');
    const accept = createMonitor(vm, commands);
    if (mode === 'server=on') listen(path, accept);
    else accept(connect(path));
  }
  for (const option of list('-chardev')) openCharacterDevice(vm, option);
  if (incoming !== undefined) vm.halt('inmigrate');
  for (const node of nodes) if (!isRbdNode(node)) vm.addNode(node);
  for (const option of list('-device')) vm.addDevice(JSON.parse(option));
  if (id !== undefined) vm.guest = guests.get(id) ?? new Guest(id, list('-name')[0] ?? id);
  if (incoming?.startsWith('unix:')) listen(incoming.slice('unix:'.length), (socket) => migration.receive(socket));
  if (incoming === undefined && !self.argv.includes('-S')) vm.resume();
  return runForever();
});
