// How an alarm begins, and its remedy. `make docs` generates this list from lib/common/alarms.def.
export const REMEDIES = [
  ["etcd does not answer", "Fix the cause, or bring etcd back."],
  ["etcd refuses this node (user, password, certificate or role)", "Correct the credentials or the role."],
  ["etcd was restored from an older snapshot", "Raise the term base."],
  ["the journal was truncated past the newest dump (epoch ", "Repair the object store, and raise retain-bytes."],
  ["there is no room for the current system tables, so external calls wait", "Deploy a version with fewer tables and run maroonctl app prune. The nodes then add the system tables automatically."],
  ["execution is stalled on this node", "Install gcc or tcc, or free space in data-dir. The node retries every 10 s."],
  ["a bug or a deployment has blocked a durable call, which is paused", "Repair the call, or fix the schema. maroonctl task list --stage paused finds other blocked calls."],
  ["the interface has no link", "Check the cable, the switch port and ip link."],
  ["the network port is dead, and this node is resetting it", "If the alarm stays, check the card and the kernel's log."],
  ["a member has not been started", "Start the node, or run maroonctl member remove."],
  ["the revoked names cannot be saved in the data directory", "Fix the cause in the log event file_failed."],
  ["the revoked names cannot be stored beside the dumps, so a restored cluster may accept them", "Fix the cause at the end of the alarm."],
  ["etcd has more revoked names than a node can hold (", "Rotate the CA, and leave those names out."],
  ["the identity-file cannot be used, so the previous identity stays in use", "Correct the file as the alarm says."],
  ["certificate \"", "Replace the file, which needs no restart."],
  ["the reader cannot follow, because a module does not compile", "Install gcc or tcc, or free space in its data-dir."],
];
