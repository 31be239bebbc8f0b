/**
 * What Quorate's two Python programs for Ceph share. They use Ceph's own binding, which `ceph-common` installs,
 * because Ceph's tools need a new process and a new connection for each request.
 */

/** Only the system's interpreter finds Ceph's modules. */
export const PYTHON = '/usr/bin/python3';

/**
 * Defines these functions. `path` is a Ceph pool, optionally with a namespace. A missing object has the version 0.
 *
 * - `connect(conf, **settings)` logs in as the user whose section starts the file, or else as the administrator.
 * - `open_pool(cluster, path)` returns a handle, which only one thread may use.
 * - `read_object(pool, name)` returns the version and the text.
 * - `write_object(pool, name, version, text)` returns false, and changes nothing, if the object has another version.
 * - `operate(pool, name, fill)` runs a write. Its flags `FULL_TRY` and `FULL_FORCE` keep a full pool from blocking it.
 */
export const RADOS_SCRIPT = `
import errno, json, os, re, sys, threading, time, rados
def connect(conf, **settings):
    with open(conf) as file: section = re.match(r'.client[.](.+)]', file.read())
    cluster = rados.Rados(rados_id=section[1] if section else 'admin', conffile=conf, conf={'err_to_stderr': 'true', **settings})
    cluster.connect()
    return cluster
def open_pool(cluster, path):
    name, _, namespace = path.partition('/')
    pool = cluster.open_ioctx(name)
    pool.set_namespace(namespace)
    return pool
def read_object(pool, name):
    try: text = pool.read(name, 2 ** 20).decode()
    except rados.ObjectNotFound: return 0, ''
    return pool.get_last_version(), text
def operate(pool, name, fill):
    with rados.WriteOpCtx() as op:
        fill(op)
        pool.operate_write_op(op, name, flags=64 | 128)
def write_object(pool, name, version, text):
    def fill(op):
        if version: op.assert_version(version)
        else: op.new(rados.LIBRADOS_CREATE_EXCLUSIVE)
        op.write_full(text.encode())
    try: operate(pool, name, fill)
    except rados.Error as error:
        if getattr(error, 'errno', 0) in (errno.EEXIST, errno.ENOENT, errno.EOVERFLOW, errno.ERANGE): return False
        raise
    return True
`;
