/** The settings with which Ceph gets over a silent host or a broken link sooner than by default. */
import * as z from 'zod';
import { parseOutput, runCommands } from './commands';
import type { CephRuntime } from './local';

/**
 * Shortens the time until Ceph gives up a silent host. The monitors distribute these values, so QEMU gets them too. See
 * DESIGN.md.
 */
export const TIMER_SECONDS = {
  osd_heartbeat_grace: 5,
  osd_heartbeat_interval: 1,
  osd_mon_report_interval: 1,
  // Ceph extends the grace of all OSDs after one was unreachable. This limit on the extension is 300 by default.
  mon_osd_laggy_max_interval: 5,
  mon_lease: 2,
  mon_election_timeout: 2,
  mon_tick_interval: 1,
  // By default, each new OSD map waits for up to a second. A failover needs several, including one for the blocklist.
  paxos_propose_interval: 0.1,
  mon_mgr_beacon_grace: 15,
  mon_client_ping_interval: 1,
  mon_client_ping_timeout: 4,
  mon_client_hunt_interval: 1,
  // A client whose only request waits for the silent host asks for a new map after 10 to 15 seconds by default.
  objecter_timeout: 3,
  objecter_tick_interval: 1,
  // During an outage, the delay between two attempts to connect grows to 15 seconds by default.
  ms_max_backoff: 1,
};

const SETTINGS = {
  ...TIMER_SECONDS,
  // By default, the interval of the search for a monitor grows tenfold during an outage.
  mon_client_hunt_interval_max_multiple: 3,
  // Each network outage can mark all OSDs as down. By default, they would exit at the sixth one within ten minutes.
  osd_max_markdown_count: 100,
};

/** The monitors store the revision of the settings under this key. Raise it to give existing clusters new settings. */
export const TUNING_KEY = 'quorate/tuning';
export const TUNING_REVISION = 1;

const ConfigSchema = z.array(z.object({ section: z.string(), name: z.string() }));

/**
 * Adds the settings that the cluster lacks, so an administrator's values stay. With classic elections, the monitors at
 * the ends of a broken link would depose each other forever. The revision is set last, because it shows that the cluster
 * has all settings. Throws the errors of `runCommands`.
 */
export const tune = async (runtime: CephRuntime): Promise<void> => {
  const [output] = await runCommands(runtime, { prefix: 'config dump' });
  const existing = parseOutput(ConfigSchema, output).flatMap(({ section, name }) => (section === 'global' ? name : []));
  const missing = Object.entries(SETTINGS).filter(([name]) => !existing.includes(name));
  await runCommands(
    runtime,
    ...missing.map(([name, value]) => ({ prefix: 'config set', who: 'global', name, value: `${value}` })),
    { prefix: 'mon set election_strategy', strategy: 'connectivity' },
  );
  await runCommands(runtime, { prefix: 'config-key set', key: TUNING_KEY, val: `${TUNING_REVISION}` });
};
