/**
 * Prepares the virtual switch's directory for the switch's unprivileged user. The parent directory has mode 0700, so no
 * other process of that user can enter it.
 *
 * The switch gets hard links to the network sockets of each VM. It cannot enter a VM's own directory, which also holds
 * the VM's monitor and console sockets.
 */
import { chmodSync, linkSync, lstatSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Plug, SWITCH_FILES, socketLinkPath } from './switch';

type Linkable = Pick<Plug, 'vm' | 'sockets'>;

/** Creates the directories and sets their modes, including those of the files that version 0.3.2 created. */
export const prepareSwitchDir = (dir: string): void => {
  const nicsDir = join(dir, SWITCH_FILES.cards);
  for (const path of [dir, nicsDir, join(dir, SWITCH_FILES.ports)]) {
    mkdirSync(path, { recursive: true });
    chmodSync(path, 0o755);
  }
  for (const name of readdirSync(nicsDir)) chmodSync(join(nicsDir, name), 0o644);
};

/** Atomically replaces a file that the switch reads. The file is not flushed to disk. */
export const writeForSwitch = (path: string, text: string): void => {
  writeFileSync(`${path}.new`, text);
  chmodSync(`${path}.new`, 0o644);
  renameSync(`${path}.new`, path);
};

/**
 * Links the sockets of these plugs (switch ports) into the switch's directory, and removes all other links. A socket
 * that QEMU has not created yet is skipped.
 */
export const linkSockets = (dir: string, plugs: readonly Linkable[]): void => {
  const desiredLinks = plugs.flatMap((plug) =>
    Object.values(plug.sockets).map((socket) => ({ socket, link: join(dir, socketLinkPath(plug, socket)) })),
  );
  const links = new Set(desiredLinks.map(({ link }) => link));
  const ports = join(dir, SWITCH_FILES.ports);
  for (const name of readdirSync(ports)) if (!links.has(join(ports, name))) rmSync(join(ports, name));
  for (const { socket, link } of desiredLinks) linkSocket(socket, link);
};

/**
 * Moves a socket that QEMU created after it changed its user to where the switch expects the link. The agent may not
 * link a file of another user. QEMU must no longer have access to the socket's directory.
 */
export const adoptSocket = (dir: string, plug: Linkable, socket: string): void => {
  const stats = lstatSync(socket);
  if (!stats.isSocket()) throw new Error(`${socket} is not a socket`);
  // Under systemd, the agent may not change the mode either, but QEMU's umask is 0 there.
  if ((stats.mode & 0o006) !== 0o006) chmodSync(socket, 0o666);
  renameSync(socket, join(dir, socketLinkPath(plug, socket)));
};

const linkSocket = (socket: string, link: string): void => {
  const source = lstatSync(socket, { throwIfNoEntry: false });
  if (source?.isSocket() !== true) return;
  if (lstatSync(link, { throwIfNoEntry: false })?.ino === source.ino) return;
  const tempLink = `${link}.new`;
  linkSync(socket, tempLink);
  // chmod follows symbolic links, and QEMU could have replaced its socket with one since the check above.
  if (!lstatSync(tempLink).isSocket()) return;
  chmodSync(tempLink, 0o666);
  renameSync(tempLink, link);
};
