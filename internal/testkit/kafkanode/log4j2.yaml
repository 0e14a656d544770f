# SPDX-License-Identifier: Apache-2.0
Configuration:
  status: WARN
  Appenders:
    Console:
      name: STDOUT
      target: SYSTEM_ERR
      PatternLayout:
        pattern: "[%d] %p %m (%c)%n"
  Loggers:
    Root:
      level: ${sys:kafka.loglevel:-WARN}
      AppenderRef:
        ref: STDOUT
