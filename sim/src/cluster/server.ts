/** A simulated host on which Quorate is installed. */
import agentUnit from '../../../deploy/quorate-agent.service';
import daemonUnit from '../../../deploy/quorated.service';
import { Host, type Process } from '../kernel/host';
import { Inode } from '../kernel/volume';
import type { RunningMember } from '../models/etcd/member';
import { installEtcd, runningMembers } from '../models/etcd/programs';
import { installSetpriv } from '../models/setpriv';
import { type Api, createAdminApi } from './api';
import { serveAgent, serveReplica } from './daemon';
import { Service } from './service';

/** The content of /etc/quorate/quorate.yaml, by section. */
export type Settings = Readonly<Record<string, object>>;

export class Server extends Host {
  readonly number: number;
  /** Calls the API through this replica's admin socket. */
  readonly admin: Api = createAdminApi(this);
  /** The unit `quorated`. It does not run on a host that has joined as a node. */
  readonly daemon: Service;
  /** The unit `quorate-agent`. A replica starts it if `node.enabled` is set. */
  readonly agent: Service;
  /** Called in the daemon's process at each of its failpoints. */
  readonly failpointHandlers = new Set<(name: string, daemon: Process) => void>();
  /** The invitation with which the host joins as a node. Without one, the host is a replica. */
  nodeInvitation: string | null = null;
  /** The metrics history needs a thread with SQLite, which has no model. */
  #settings: Settings = { history: { enabled: false } };

  constructor(number: number) {
    super(`host-${number}`, `10.0.0.${number + 10}`);
    this.number = number;
    this.configure({ etcd: { name: this.name } });
    installSetpriv(this);
    installEtcd(this);
    // systemd creates the unit's runtime directory.
    this.bootHandlers.push(() => {
      const run = this.mounts.get('/run');
      run?.setEntry(run.root, 'quorate', new Inode(run, 'directory', 0o755));
    });
    this.agent = new Service(this, { argv: ['/usr/bin/quorate-agent'], unit: agentUnit }, (self) =>
      serveAgent(self, this.nodeInvitation),
    );
    const agentService = { start: async () => this.agent.start(), stop: () => this.agent.stop() };
    this.daemon = new Service(this, { argv: ['/usr/bin/quorated'], unit: daemonUnit }, (self) => {
      const failpoint = (name: string): void => {
        for (const handler of [...this.failpointHandlers]) handler(name, self);
      };
      return serveReplica(self, failpoint, agentService);
    });
  }

  get isReplica(): boolean {
    return this.nodeInvitation === null;
  }

  /** The process of this replica's etcd member, if it is running. */
  get etcdProcess(): Process | undefined {
    return this.findProcesses('etcd').find(({ argv }) => argv.includes('--data-dir=/var/lib/quorate/etcd'));
  }

  get etcd(): RunningMember | undefined {
    return this.etcdProcess && runningMembers.get(this.etcdProcess);
  }

  /** Adds settings to the configuration file. They apply when the daemon starts. */
  configure(changes: Settings): void {
    const merged = Object.entries(changes).map(([section, values]) => [
      section,
      { ...this.#settings[section], ...values },
    ]);
    this.#settings = { ...this.#settings, ...Object.fromEntries(merged) };
    this.installFile('/etc/quorate/quorate.yaml', JSON.stringify(this.#settings), 0o600);
  }
}
