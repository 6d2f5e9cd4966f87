<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>keepmesh</short>
  <description>VRRP adverts and cluster traffic between keepmesh nodes.</description>
  <port protocol="tcp" port="7946"/>
  <port protocol="udp" port="7946-7947"/>
  <protocol value="vrrp"/>
</service>
